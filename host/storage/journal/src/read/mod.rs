//! What a starting node does with its journal: checks the files, and replays them into stores.

pub(crate) mod loading;
pub(crate) mod next_root;
pub(crate) mod reading;
pub(crate) mod recover;
pub(crate) mod replay;

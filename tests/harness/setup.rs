//! Describes a [`Site`] before it runs, as in `Site::small(3).with_disks().started()`.

use super::Site;

impl Site {
    /// A cluster with few partitions that detects a failure within seconds. It does not run yet.
    pub fn small(nodes: usize) -> Self {
        let mut site = Self::new(nodes);
        for node in &mut site.nodes {
            node.more = ["--profile", "fast", "--partition-bits", "4"].map(Into::into).into();
        }
        site
    }

    /// All nodes have these further tables in their configuration.
    #[must_use]
    pub fn with_config(mut self, config: &str) -> Self {
        self.nodes.iter_mut().for_each(|node| node.config = config.into());
        self
    }

    /// All nodes have disks that can fail and lose power.
    #[must_use]
    pub fn with_disks(mut self) -> Self {
        self.add_disks();
        self
    }

    /// All nodes write their snapshots into one folder.
    #[must_use]
    pub fn with_shared_folder(mut self) -> Self {
        let folder = self.path().join("snap");
        self.nodes.iter_mut().for_each(|node| node.folder.clone_from(&folder));
        self
    }

    /// Founds the cluster, and waits until every partition has its copies.
    #[track_caller]
    pub fn started(mut self) -> Self {
        self.found();
        self.wait_calm();
        self
    }
}

//! Migration strategy: balances the nodes by weight, with few moves. The same request always gets
//! the same plan.
#![deny(unsafe_code)]

mod steady;

pub use steady::plan;

use zepto_sdk::{About, Error, Host, Open, Plan, PlanRequest, Plugin, Rest, Status};

/// The plugin, which has no state.
#[derive(Debug)]
pub struct Steady;

impl Plugin for Steady {
    const ABOUT: About = About::migration("migrate-steady", env!("CARGO_PKG_VERSION"), "zepto");

    fn open(_: &Host, open: &Open<'_>) -> Result<Self, Error> {
        if open.config.is_empty() || open.config == "{}" {
            return Ok(Self);
        }
        Err(Error::invalid("configuration: there is nothing to configure; omit it"))
    }

    fn start(&mut self, _: &Host) -> Result<(), Error> {
        Ok(())
    }

    fn plan(&mut self, _: &Host, request: &PlanRequest<'_>) -> Result<Plan, Error> {
        Ok(plan(request))
    }

    fn rest(&self) -> Rest {
        Rest::Copies
    }

    /// Does nothing: the next request has the new owners.
    fn moved(&mut self, _: &Host, _: u64, _: Status) -> Result<(), Error> {
        Ok(())
    }
}

zepto_sdk::export!(Steady);

//! Tasks that work for one object of the client.

use tokio::task::JoinHandle;

/// A task that ends with its handle.
#[derive(Debug)]
pub(crate) struct Task(pub JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

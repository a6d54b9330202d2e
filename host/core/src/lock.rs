//! A mutex without poisoning, for the crates that have threads.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex whether or not it is poisoned. A panic is reported where it happens, and the other
/// threads still need the value to shut down.
pub trait Lock<T> {
    /// Waits for the mutex.
    fn locked(&self) -> MutexGuard<'_, T>;
}

impl<T> Lock<T> for Mutex<T> {
    fn locked(&self) -> MutexGuard<'_, T> {
        self.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! A second process that writes a lane, for tests that kill or stop it.

use super::spec;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use zepto_transport::ucx::{Paired, UcxAddress};
use zepto_transport::{Receiver, Ucx};

/// Slots of the lane of a [`Writer`].
pub(crate) const WRITER_SLOTS: u32 = 1 << 14;

/// A process that sends slots until it is killed.
pub(crate) struct Writer {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl Writer {
    pub(crate) fn start() -> Self {
        let this = std::env::current_exe().expect("this program");
        let mut command = Command::new(this);
        command.args(["--ignored", "--exact", "isolated::writer", "--nocapture"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("a second process");
        let stdin = child.stdin.take().expect("a pipe");
        let stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        Self { child, stdin, stdout }
    }

    /// Accepts the lane of this writer.
    pub(crate) fn accept(&mut self, here: &Ucx) -> Receiver<Paired> {
        let end = Paired::new(here.clone());
        let address = UcxAddress(self.read("address "));
        let (rx, credit) = Receiver::accept(&end, address, spec(WRITER_SLOTS)).expect("a receiver");
        let grant = end.take_grant().expect("a grant");
        writeln!(self.stdin, "{} {}", hex(&credit.0), hex(&grant)).expect("the writer reads");
        end.give_grant(&self.read("grant ")).expect("a grant");
        rx
    }

    /// The bytes that the writer prints after a label.
    fn read(&mut self, label: &str) -> Vec<u8> {
        loop {
            let mut line = String::new();
            assert!(self.stdout.read_line(&mut line).expect("a line") > 0, "the writer ended");
            if let Some((_, text)) = line.split_once(label) {
                return bytes(text.trim());
            }
        }
    }

    /// Stops the process, so that it takes no more messages.
    pub(crate) fn stop(&self) {
        let child = self.child.id().cast_signed();
        let mut status = 0;
        // SAFETY: a system call for a child that was not waited for.
        assert_eq!(unsafe { libc::kill(child, libc::SIGSTOP) }, 0);
        // SAFETY: as above; the status is writable.
        assert_eq!(unsafe { libc::waitpid(child, &raw mut status, libc::WUNTRACED) }, child);
        assert!(libc::WIFSTOPPED(status), "the writer ended");
    }

    pub(crate) fn kill(mut self) {
        self.child.kill().expect("it runs");
        self.child.wait().expect("it has ended");
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // The process still runs only if a test has failed.
        self.child.kill().ok();
        self.child.wait().ok();
        remove_segments_of(self.child.id());
    }
}

/// A process that is killed between creating a segment and attaching it leaves the segment behind.
fn remove_segments_of(process: u32) {
    let segments = std::fs::read_to_string("/proc/sysvipc/shm").expect("the system's segments");
    for line in segments.lines().skip(1) {
        let fields: Vec<u64> = line.split_whitespace().filter_map(|it| it.parse().ok()).collect();
        // Key, number, permissions, bytes, creator, last user, attachments.
        let [_, number, _, _, creator, _, attachments, ..] = fields[..] else { continue };
        if creator == u64::from(process) && attachments == 0 {
            let none = std::ptr::null_mut();
            // SAFETY: a system call for a segment without attachments, whose process is gone.
            let removed = unsafe { libc::shmctl(number as libc::c_int, libc::IPC_RMID, none) };
            assert_eq!(removed, 0, "segment {number}");
        }
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn bytes(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
    (0..hex.len()).step_by(2).map(byte).collect()
}

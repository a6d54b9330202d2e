//! Measures lanes between two processes, over either transport; `benches/ucx.sh` runs it.
//!
//! Usage: `lanes shm` or `lanes ucx` (`UCX_TLS` selects the transports of UCX). Prints one line:
//! the name, half a round trip of one slot and of 64 slots (4 KiB), both as medians in ns, and the
//! slots that settle per second, in millions. Between two machines, `lanes serve ADDR` runs on one,
//! and `lanes ucx ADDR` on the other.

use std::error::Error;
use std::io::{BufRead, BufReader, Write, stdin, stdout};
use std::net::{TcpListener, TcpStream};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};
use zepto_transport::ucx::{Paired, Path, UcxAddress, UcxOptions};
use zepto_transport::{
    LaneSpec, Listener, Receiver, Sender, Shm, Transport, Ucx, Wakeup, connect_shm,
};

type Failure = Box<dyn Error>;

const SPEC: LaneSpec = LaneSpec { nonce: 7, slots: 1 << 14 };
const TIMEOUT: Duration = Duration::from_secs(10);
/// Argument of the second process.
const ECHO: &str = "echo";

fn now() -> Instant {
    #[expect(clippy::disallowed_methods, reason = "this measures")]
    Instant::now()
}

/// Text lines between the two processes.
struct Wire<R, W>(R, W);

impl<R: BufRead, W: Write> Wire<R, W> {
    fn write_line(&mut self, text: &str) -> Result<(), Failure> {
        writeln!(self.1, "{text}")?;
        Ok(self.1.flush()?)
    }

    fn read_text(&mut self) -> Result<String, Failure> {
        let mut line = String::new();
        if self.0.read_line(&mut line)? == 0 {
            return Err("the other process has ended".into());
        }
        Ok(line.trim().to_owned())
    }

    fn send_address(&mut self, address: &UcxAddress) -> Result<(), Failure> {
        let hex: String = address.0.iter().map(|byte| format!("{byte:02x}")).collect();
        self.write_line(&hex)
    }

    fn receive_address(&mut self) -> Result<UcxAddress, Failure> {
        let text = self.read_text()?;
        let pairs = text.as_bytes().chunks(2);
        let byte = |pair: &[u8]| Ok(u8::from_str_radix(std::str::from_utf8(pair)?, 16)?);
        Ok(UcxAddress(pairs.map(byte).collect::<Result<_, Failure>>()?))
    }
}

/// One process's ends of two lanes, one in each direction.
struct End<T: Transport> {
    transport: T,
    tx: Sender<T>,
    rx: Receiver<T>,
}

impl End<Paired> {
    fn ucx<R: BufRead, W: Write>(wire: &mut Wire<R, W>, is_first: bool) -> Result<Self, Failure> {
        let transport = Paired::new(Ucx::open(&UcxOptions::default())?);
        let (offer, address) = Sender::offer(&transport, SPEC)?;
        wire.send_address(&address)?;
        let (rx, credit) = Receiver::accept(&transport, wire.receive_address()?, SPEC)?;
        wire.send_address(&credit)?;
        let tx = offer.complete(&transport, wire.receive_address()?)?;
        while let Some(grant) = transport.take_grant() {
            wire.send_address(&UcxAddress(grant))?;
            transport.give_grant(&wire.receive_address()?.0)?;
        }
        let mut end = Self { transport, tx, rx };
        end.open(is_first)?;
        Ok(end)
    }
}

impl End<Shm> {
    fn shm<R: BufRead, W: Write>(wire: &mut Wire<R, W>, is_first: bool) -> Result<Self, Failure> {
        let (tx, rx) = if is_first {
            (connect_sender(wire)?, accept_receiver(wire)?)
        } else {
            swap(accept_receiver(wire)?, connect_sender(wire)?)
        };
        let mut end = Self { transport: Shm, tx, rx };
        end.open(is_first)?;
        Ok(end)
    }
}

fn swap<A, B>(a: A, b: B) -> (B, A) {
    (b, a)
}

fn connect_sender<R: BufRead, W: Write>(wire: &mut Wire<R, W>) -> Result<Sender<Shm>, Failure> {
    Ok(connect_shm(&wire.read_text()?, SPEC, b"", TIMEOUT)?.sender)
}

fn accept_receiver<R: BufRead, W: Write>(wire: &mut Wire<R, W>) -> Result<Receiver<Shm>, Failure> {
    let name = format!("zepto-lanes-{}", std::process::id());
    let mut listener = Listener::bind(&name)?;
    wire.write_line(&name)?;
    let request = listener.accept(TIMEOUT)?.ok_or("no request arrived")?;
    Ok(request.accept(&Wakeup::new()?, b"")?.receiver)
}

impl<T: Transport> End<T> {
    /// Waits until both ends of both lanes are open.
    fn open(&mut self, is_first: bool) -> Result<(), Failure> {
        if is_first {
            self.send(1);
        }
        self.take(1)?;
        if !is_first {
            self.send(1);
        }
        Ok(())
    }

    fn send(&mut self, count: u64) {
        for _ in 0..count {
            self.tx.push(&[self.tx.head(); 8]).expect("room");
        }
        // No receiver sleeps here.
        let _no_sleeper = self.tx.publish();
    }

    fn poll(&mut self) -> Result<u64, Failure> {
        self.transport.progress();
        let settled = self.tx.poll()?.settled;
        self.tx.release(settled);
        Ok(self.rx.poll()?)
    }

    fn take(&mut self, mut count: u64) -> Result<(), Failure> {
        while count > 0 {
            let available = self.poll()?.min(count);
            if available == 0 && self.rx.is_left() {
                return Err("the other process has ended".into());
            }
            for index in self.rx.consumed()..self.rx.consumed() + available {
                std::hint::black_box(self.rx.slot(index));
            }
            self.rx.consume(available);
            self.rx.settle(self.rx.consumed());
            self.rx.publish();
            count -= available;
        }
        Ok(())
    }

    /// Half a round trip of `slots` slots, in ns.
    fn one_way(&mut self, slots: u64, rounds: usize) -> Result<f64, Failure> {
        let mut times = Vec::with_capacity(rounds);
        for _ in 0..rounds {
            let start = now();
            self.send(slots);
            self.take(slots)?;
            times.push(start.elapsed());
        }
        times.sort();
        Ok(times[rounds / 2].as_nanos() as f64 / 2.0)
    }

    /// Slots that settle per second, in millions.
    fn stream(&mut self, slots: u64) -> Result<f64, Failure> {
        let start = now();
        let end = self.tx.head() + slots;
        while self.tx.cursors().settled < end {
            while self.tx.head() < end && self.tx.push(&[self.tx.head(); 8]).is_ok() {}
            let _no_sleeper = self.tx.publish();
            // Also consume the slots that the other process sends back.
            let available = self.poll()?;
            self.take(available)?;
        }
        Ok(slots as f64 / start.elapsed().as_secs_f64() / 1e6)
    }

    fn echo(&mut self) -> Result<(), Failure> {
        while !self.rx.is_left() {
            let count = self.poll()?.min(self.tx.room());
            if count > 0 {
                self.send(count);
                self.take(count)?;
            }
        }
        Ok(())
    }

    fn measure(&mut self, name: &str, rounds: usize) -> Result<(), Failure> {
        self.take(0)?;
        let one = self.one_way(1, rounds)?;
        let many = self.one_way(64, rounds)?;
        let streamed = self.stream(rounds as u64 * 50)?;
        println!("{name} {one:.0} {many:.0} {streamed:.2}");
        Ok(())
    }
}

fn run(transport: &str) -> Result<(), Failure> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args([transport, ECHO]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    let stdin = child.stdin.take().ok_or("no pipes")?;
    let stdout = child.stdout.take().ok_or("no pipes")?;
    let done = measure(transport, stdin, stdout);
    child.kill()?;
    child.wait()?;
    done
}

fn measure(transport: &str, stdin: ChildStdin, stdout: ChildStdout) -> Result<(), Failure> {
    let mut wire = Wire(BufReader::new(stdout), stdin);
    if transport == "shm" {
        return End::shm(&mut wire, true)?.measure("shm", 200_000);
    }
    let lanes = std::env::var("UCX_TLS").unwrap_or_else(|_| "all".into());
    let rounds = if lanes == "tcp" { 20_000 } else { 200_000 };
    End::ucx(&mut wire, true)?.measure(&format!("ucx:{lanes}"), rounds)
}

fn connected(stream: TcpStream, is_first: bool) -> Result<End<Paired>, Failure> {
    End::ucx(&mut Wire(BufReader::new(stream.try_clone()?), stream), is_first)
}

fn main() -> Result<(), Failure> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let mut wire = Wire(stdin().lock(), stdout().lock());
    match arguments.as_slice() {
        ["shm", ECHO] => End::shm(&mut wire, false)?.echo(),
        ["ucx", ECHO] => End::ucx(&mut wire, false)?.echo(),
        ["serve", address] => connected(TcpListener::bind(address)?.accept()?.0, false)?.echo(),
        ["ucx", address] => {
            let mut end = connected(TcpStream::connect(address)?, true)?;
            let way = Path::new(end.tx.region(), end.tx.remote())
                .ok_or("the lane is not open")?
                .way_out();
            end.measure(&format!("{way:?}").to_lowercase(), 20_000)
        }
        [transport @ ("shm" | "ucx")] => {
            drop(wire);
            run(transport)
        }
        _ => Err("usage: lanes shm | lanes ucx [ADDR] | lanes serve ADDR".into()),
    }
}

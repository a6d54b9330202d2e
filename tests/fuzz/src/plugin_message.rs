//! Messages between plugins and the host, and the host's checks of answers.

use zepto_abi::plugin::NODE_ACTIVE;
use zepto_message::{
    Batch, BatchWriter, Datagram, Details, Event, FileRange, Info, Input, Mode, Move, Node,
    NodeLoad, Nodes, Open, Partition, PartitionDetails, Plan, PlanRequest, Records, Request,
    Response, Rest, Schedule, ScheduledMove, Snap, SnapDetails, SnapFile, SnapFiles, SnapKept,
    Tick, TickKind, Ticks, TicksWriter, Time, Value, VetoAnswer, write_nodes,
};
use zepto_plugin::vet::{Answer, Question, Roster, vet_plan};

use crate::Target;

/// The target. An element of one byte may take 80 bytes in memory.
pub const TARGET: Target =
    Target { name: "plugin_message", run, seeds, bytes_fixed: 1 << 20, bytes_per_byte: 2 << 10 };

/// Maximum number of nodes or moves in one message.
const MOST: u32 = 1000;

/// Reads any bytes as each message. A valid message can be written and read again.
pub fn run(input: &[u8]) {
    if let Ok(event) = Event::read(input) {
        assert_eq!(Event::read(&event.write()), Ok(event));
    }
    if let Ok(open) = Open::read(input) {
        // Reading limits the host's minor version, so the bytes may differ.
        assert_eq!(Open::read(&open.write()).as_ref(), Ok(&open));
    }
    if let Ok(request) = Request::read(input) {
        assert_eq!(Request::read(&request.write()).as_ref(), Ok(&request));
        if let Ok(range) = FileRange::read(input) {
            assert_eq!(FileRange::read(&request.write_with(range.as_ref())), Ok(range));
        }
    }
    if let Ok(records) = Records::read(input, MOST) {
        assert_eq!(Records::read(&records.write(), MOST).as_ref(), Ok(&records));
    }
    if let Ok(rest) = Rest::read(input) {
        assert_eq!(Rest::read(&Schedule::default().write_with(rest)), Ok(rest));
    }
    if let Ok(kept) = SnapKept::read(input) {
        let details = SnapDetails::default();
        let files = SnapFiles::default();
        assert_eq!(SnapKept::read(&Snap::default().write_kept(&details, &files, &kept)), Ok(kept));
    }
    if let Ok(response) = Response::read(input) {
        assert_eq!(Response::read(&response.write()).as_ref(), Ok(&response));
    }
    if let Ok(datagram) = Datagram::read(input) {
        assert_eq!(Datagram::read(&datagram.write()), Ok(datagram));
    }
    if let Ok(bytes) = Input::read(input) {
        assert_eq!(Input::read(&bytes.write()), Ok(bytes));
    }
    if let Ok(ticks) = Ticks::read(input) {
        let mut writer = TicksWriter::default();
        ticks.ticks().flatten().for_each(|tick| writer.push(&tick));
        let bytes = writer.write();
        let again = Ticks::read(&bytes).expect("a written message");
        // The tick of a decoder has no room for what a wider element adds.
        let shorter = |mut tick: Tick<'_>| {
            (tick.symbol_index, tick.venue, tick.other_kind) = (0, 0, 0);
            format!("{tick:?}")
        };
        assert!(again.ticks().flatten().map(shorter).eq(ticks.ticks().flatten().map(shorter)));
        assert!(ticks.notes().flatten().all(|note| note.what.len() <= input.len()));
    }
    if let Ok(batch) = Batch::read(input) {
        let mut writer = BatchWriter::default();
        batch.ticks().flatten().for_each(|tick| writer.push_tick(&tick));
        let bytes = writer.write(batch.time);
        let again = Batch::read(&bytes).expect("a written message");
        assert!(again.time == batch.time && again.ticks().eq(batch.ticks().flatten().map(Ok)));
        assert!(batch.rows().flatten().all(|row| row.values().flatten().count() <= input.len()));
    }
    if let Ok(snap) = Snap::read(input) {
        assert_eq!(Snap::read(&snap.write()), Ok(snap));
    }
    if let Ok(files) = SnapFiles::read(input, MOST) {
        let bytes = Snap::default().write_all(&SnapDetails::default(), &files);
        assert_eq!(SnapFiles::read(&bytes, MOST).as_ref(), Ok(&files));
    }
    if let Ok(veto) = VetoAnswer::read(input) {
        assert_eq!(VetoAnswer::read(&veto.write()), Ok(veto));
    }
    if let Ok(request) = PlanRequest::read(input, MOST) {
        assert_eq!(PlanRequest::read(&request.write(), MOST).as_ref(), Ok(&request));
    }
    if let Ok(plan) = Plan::read(input, MOST) {
        assert_eq!(Plan::read(&plan.write(), MOST).as_ref(), Ok(&plan));
    }
    if let Ok(schedule) = Schedule::read(input, MOST) {
        assert_eq!(Schedule::read(&schedule.write(), MOST).as_ref(), Ok(&schedule));
    }
    if let Ok(details) = Details::read(input, MOST) {
        assert!(details.partitions.len() <= MOST as usize);
    }
    if let Some(info) = Info::read(input) {
        assert!(!info.name.contains(char::is_control));
    }
    vet(input);
}

/// Checks that an accepted answer keeps all its nodes, and that an accepted plan moves only
/// partitions that may move.
fn vet(input: &[u8]) {
    if let Ok(answer) = Answer::check(input.to_vec(), MOST, 0) {
        let nodes = Nodes::read(input, MOST).expect("the answer was accepted");
        let known = nodes.nodes().collect::<Result<Vec<_>, _>>().expect("the answer was accepted");
        let mut roster = Roster::new("own");
        drop(roster.offer(&answer, zepto_core::time::Nanos(1)));
        let kept: Vec<&str> = roster.others().map(|node| node.id.as_str()).collect();
        for node in known.iter().filter(|node| node.id != "own" && nodes.mode == Mode::Full) {
            assert!(kept.contains(&node.id), "{node:?}");
        }
    }
    let question = PlanRequest { max_moves: MOST, ..request() };
    if let Ok(plan) = vet_plan(&Question::of(&question), input) {
        let moves = plan.moves.iter().filter(|one| one.from != one.to);
        assert!(moves.count() <= 1, "only one partition may move");
    }
}

fn request() -> PlanRequest<'static> {
    let node = |id| NodeLoad {
        id,
        state: NODE_ACTIVE,
        capacity_bytes: 100,
        weight: 100,
        ..NodeLoad::default()
    };
    let partition = |id, flags| Partition { id, bytes: 1, ticks_per_s: 2, owner: 0, flags };
    PlanRequest {
        index: 5,
        reason: 1,
        max_moves: 4,
        nodes: vec![node("a"), node("b")],
        partitions: vec![partition(1, 0), partition(2, 1)],
    }
}

fn batch_seed() -> Vec<u8> {
    let mut writer = BatchWriter::default();
    writer.push_tick(&Tick::new(TickKind::Trade, b"ES", 1));
    writer.push_row(b"NQ", 2, &[Value::from(3), Value::Empty, Value::from(0.5)]);
    writer.write(Time { is_in_order: true, reached_ns: 4, is_end: false })
}

fn seeds() -> Vec<Vec<u8>> {
    let node = Node { id: "a", host: "10.0.0.1", meta: "{}", port: 9000, ..Node::default() };
    let other = Node { id: "own", host: "h.example", port: 1, incarnation: 3, ..Node::default() };
    let open = Open {
        instance: "k8s",
        node_id: "a",
        address: "h:1",
        config: "{}",
        seeds: vec!["a:1", "b:2"],
        ..Open::default()
    };
    let http = Request {
        method: "GET",
        url: "https://h/",
        headers: vec![("a", "b"), ("c", "d")],
        body: b"body",
        ..Request::default()
    };
    let answer = Response { code: 200, flags: 3, headers: vec![("a", "b")], body: b"body" };
    let datagram = Datagram { from: "[::1]:1", data: b"data" }.write();
    let moves = vec![Move { partition: 1, from: 0, to: 1, priority: 9 }];
    let details = Details {
        addresses: vec!["h:1", "h:2"],
        partitions: vec![PartitionDetails::default(); 2],
        asked_by: "ops",
        moving: vec![ScheduledMove::from(moves[0])],
        ..Details::default()
    };
    let later = ScheduledMove { group: 3, not_before_ns: 7, ..ScheduledMove::from(moves[0]) };
    let schedule =
        Schedule { index: 5, moves: vec![later], why: "even".into(), ..Schedule::default() };
    let file = SnapFile { path: "p", checksum: "c", bytes: 1 };
    let files = SnapFiles { directory: "d", manifest: "m", files: vec![file], count: 1 };
    let mut ticks = TicksWriter::default();
    ticks.push(&Tick::new(TickKind::Trade, b"ES", 1));
    ticks.note("heartbeat");
    ticks.refuse("why", 2);
    vec![
        ticks.write(),
        batch_seed(),
        Input { offset: 1, data: b"data", is_end: true }.write(),
        write_nodes(1, Mode::Full, &[node, other], &[]),
        write_nodes(2, Mode::Delta, &[node], &["b", "c"]),
        Event { kind: 0x112, seq: 1, token: 2, body: &datagram, ..Event::default() }.write(),
        open.write(),
        http.write(),
        answer.write(),
        datagram,
        Snap { snapshot_id: 1, uri: "u", label: "l", ..Snap::default() }
            .write_all(&SnapDetails::default(), &files),
        VetoAnswer { again_ns: 1 }.write(),
        request().write(),
        request().write_with(&details),
        Plan { index: 5, moves }.write(),
        schedule.write(),
        Info::bytes((1, 2, 4), (1, 1), ("name", "1.0", "vendor")).to_vec(),
    ]
}

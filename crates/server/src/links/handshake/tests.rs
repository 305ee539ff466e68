//! Both sides of the handshake, without sockets.

use super::*;

fn hello(node: u64, secret: bool) -> Hello {
    Hello {
        nonce: [node as u8; 32],
        purpose: Purpose::Frames,
        cluster: Some(ClusterId([7; 16])),
        node: NodeId(node),
        incarnation: Incarnation(1),
        start: node,
        peer: None,
        wanted: NodeId(0),
        has_secret: secret,
        speaks: Versions::OURS,
        has_password: node == 1,
        holds_upgrade: false,
        ports: Default::default(),
    }
}

type End = Result<Progress, HandshakeError>;

/// A side with these secrets: `NEW` or `NEW,OLD`.
fn side(
    role: Role,
    secrets: Option<&str>,
    speaks: Versions,
    is_loopback: bool,
    out: &mut BytesMut,
) -> Handshake {
    let secret = secrets.map(|text| match text.split_once(',') {
        Some((new, old)) => Secret::new(new.into(), Some(old.into())),
        None => Secret::new(text.into(), None),
    });
    let hello = Hello { speaks, ..hello(if role == Role::Dialler { 1 } else { 2 }, secret.is_some()) };
    Handshake::new(role, hello, secret, is_loopback, out)
}

fn talk(
    secrets: [Option<&str>; 2],
    is_loopback: bool,
    wanted: impl Fn(Role, &Hello) -> Option<Rejection>,
) -> (End, End) {
    let mut out = BytesMut::new();
    let sides = [(Role::Dialler, secrets[0]), (Role::Accepter, secrets[1])]
        .map(|(role, secrets)| side(role, secrets, Versions::OURS, is_loopback, &mut out));
    run(sides, out, [[1; 32]; 2], wanted)
}

/// Runs both sides until both have ended. Each sees its own binding of the TLS session.
fn run(
    mut sides: [Handshake; 2],
    first_hello: BytesMut,
    bindings: [Binding; 2],
    wanted: impl Fn(Role, &Hello) -> Option<Rejection>,
) -> (End, End) {
    let mut inboxes = [BytesMut::new(), first_hello];
    let mut ends = [Ok(Progress::More), Ok(Progress::More)];
    for at in [1, 0].repeat(4) {
        if ends[at] != Ok(Progress::More) {
            continue;
        }
        let side = &mut sides[at];
        let mut out = BytesMut::new();
        let role = side.role;
        let wanted = |hello: &Hello| wanted(role, hello);
        ends[at] = side.receive(&mut inboxes[at], wanted, &mut out).and_then(|progress| match progress {
            Progress::StartTls => side.secured(bindings[at], &wanted, &mut out).map(|()| Progress::More),
            other => Ok(other),
        });
        inboxes[1 - at].extend(out);
    }
    ends.into()
}

fn is_linked(ends: &(End, End)) -> bool {
    matches!(ends, (Ok(Progress::Done(_)), Ok(Progress::Done(_))))
}

#[test]
fn an_intermediary_with_two_tls_sessions_fails() {
    let mut out = BytesMut::new();
    let sides =
        [Role::Dialler, Role::Accepter].map(|role| side(role, Some("s"), Versions::OURS, false, &mut out));
    let (dialler, accepter) = run(sides, out, [[1; 32], [2; 32]], everyone);
    assert!(dialler.is_err() && accepter.is_err());
}

#[test]
fn neighbouring_steps_of_a_rotation_connect() {
    for (one, other) in [("a", "b,a"), ("b,a", "b,a"), ("b,a", "b")] {
        assert!(is_linked(&talk([Some(one), Some(other)], false, everyone)), "{one} to {other}");
        assert!(is_linked(&talk([Some(other), Some(one)], false, everyone)), "{other} to {one}");
    }
    assert!(!is_linked(&talk([Some("b,a"), Some("d,c")], false, everyone)));
}

#[test]
fn an_older_release_is_rejected_with_both_ways_to_upgrade() {
    let names_both =
        |text: &str| text.contains("stop all nodes") && text.contains("node by node to release 0.4.0");
    let older = Versions { oldest: Versions::FIRST, newest: Versions::OURS.oldest - 1 };
    for secret in [None, Some("s")] {
        let mut sent = BytesMut::new();
        let mut out = BytesMut::new();
        side(Role::Dialler, secret, older, true, &mut sent);
        sent[4] = older.newest;
        let mut accepter = side(Role::Accepter, secret, Versions::OURS, true, &mut out);
        let error = accepter.receive(&mut sent.clone(), |_| None, &mut out).expect_err("it is too old");
        assert!(names_both(&error.to_string()), "{error}");

        // What the older release reads, in plaintext.
        let mut next = || take(&mut out).expect("it is valid").expect("it is complete").1;
        assert!(decode::<Hello>(&next()).expect("a hello").0.speaks.overlaps(older));
        let rejection = decode::<Verdict>(&next()).expect("a verdict").0.rejection.expect("a rejection");
        assert!(names_both(&rejection.message), "{rejection:?}");

        // The first release has the version 4.
        sent[4] = 4;
        let mut accepter = side(Role::Accepter, secret, Versions::OURS, true, &mut out);
        let error = accepter.receive(&mut sent, |_| None, &mut out).expect_err("it is too old");
        assert!(names_both(&error.to_string()), "{error}");
    }
}

#[test]
fn the_previous_release_connects() {
    let previous = Versions { oldest: Versions::FIRST, newest: Versions::OURS.oldest };
    for old_role in [Role::Dialler, Role::Accepter] {
        let mut out = BytesMut::new();
        let sides = [Role::Dialler, Role::Accepter].map(|role| {
            side(role, Some("s"), if role == old_role { previous } else { Versions::OURS }, false, &mut out)
        });
        assert!(is_linked(&run(sides, out, [[1; 32]; 2], everyone)));
    }
}

fn everyone(_: Role, _: &Hello) -> Option<Rejection> {
    None
}

fn rejection(kind: RejectionKind) -> Rejection {
    Rejection { kind, message: "no".into() }
}

#[test]
fn two_nodes_with_the_same_secret_connect() {
    let (dialler, accepter) = talk([Some("s"), Some("s")], false, everyone);
    std::assert_matches!(dialler, Ok(Progress::Done(hello)) if hello.node == NodeId(2));
    assert!(matches!(accepter, Ok(Progress::Done(hello)) if hello.node == NodeId(1) && hello.has_password));
}

#[test]
fn without_a_secret_only_loopback_is_accepted() {
    let (dialler, accepter) = talk([None, None], true, everyone);
    assert!(dialler.is_ok() && accepter.is_ok());
    let (dialler, accepter) = talk([None, None], false, everyone);
    assert!(dialler.expect_err("rejected").to_string().contains("only peers on the same machine"));
    assert!(accepter.is_err());
}

#[test]
fn different_secrets_fail_on_both_sides_without_revealing_a_proof() {
    let (dialler, accepter) = talk([Some("s"), Some("t")], true, everyone);
    std::assert_matches!(accepter, Err(HandshakeError::Rejected(_)));
    std::assert_matches!(dialler, Err(HandshakeError::RejectedByPeer { proven: false, .. }));
    let (dialler, accepter) = talk([None, Some("t")], true, everyone);
    assert!(dialler.is_err() && accepter.is_err());
    let (dialler, accepter) = talk([Some("s"), None], true, everyone);
    assert!(dialler.is_err() && accepter.is_err());
}

#[test]
fn a_rejection_reaches_the_peer_with_its_proof() {
    for rejecter in [Role::Dialler, Role::Accepter] {
        let wanted = |role, _: &Hello| (role == rejecter).then(|| rejection(RejectionKind::OldIncarnation));
        let (dialler, accepter) = talk([Some("s"), Some("s")], false, wanted);
        let (rejected, rejecting) =
            if rejecter == Role::Dialler { (accepter, dialler) } else { (dialler, accepter) };
        assert_eq!(rejecting, Err(HandshakeError::Rejected(rejection(RejectionKind::OldIncarnation))));
        let expected = HandshakeError::RejectedByPeer {
            rejection: rejection(RejectionKind::OldIncarnation),
            proven: true,
        };
        assert_eq!(rejected, Err(expected));
    }
}

#[test]
fn a_newer_build_is_accepted_only_with_a_common_version() {
    let newest = Versions::OURS.newest;
    let receive = |oldest: u8, newest: u8| {
        let later = Hello { speaks: Versions { oldest, newest }, ..hello(1, false) };
        let mut payload = postcard::to_vec(&later).expect("writing to memory cannot fail");
        payload.push(7);
        let mut bytes = BytesMut::new();
        put(&mut bytes, HELLO, &payload);
        bytes[4] = newest;
        let mut out = BytesMut::new();
        let mut accepter = Handshake::new(Role::Accepter, hello(2, false), None, true, &mut out);
        accepter.receive(&mut bytes, |_| None, &mut out)
    };
    std::assert_matches!(receive(newest, newest + 1), Ok(Progress::More));
    let end = receive(newest + 1, newest + 2);
    std::assert_matches!(end, Err(HandshakeError::Version(version)) if version == newest + 2, "{end:?}");
}

#[test]
fn malformed_input_is_rejected_before_anything_is_stored() {
    let mut out = BytesMut::new();
    for bytes in [
        &b"GET / HTTP/1.1\r\n"[..],
        b"QTH1\x01\x01\xff\xff",
        b"QTH1\x63\x01\x00\x00",
        b"QTH1\x01\x02\x00\x00",
        b"QTH1\x01\x01\x04\x00abcd",
    ] {
        let mut accepter = Handshake::new(Role::Accepter, hello(2, true), None, true, &mut out);
        let end = accepter.receive(&mut BytesMut::from(bytes), |_| None, &mut out);
        assert!(end.is_err(), "{bytes:?} gave {end:?}");
    }
    assert!(out.is_empty());
}

#[test]
fn a_node_that_holds_an_upgrade_offers_a_new_cluster_its_oldest_version() {
    for (holds_upgrade, version) in [(true, Versions::OURS.oldest), (false, Versions::OURS.newest)] {
        let mut out = BytesMut::new();
        let mut accepter = side(Role::Accepter, None, Versions::OURS, true, &mut out);
        let sent = Hello { holds_upgrade, ..hello(1, false) };
        assert!(accepter.hello(sent.encode(), &|_: &Hello| None, &mut out).is_ok());
        assert_eq!(accepter.theirs.map(|(hello, _)| hello.initial_version()), Some(version));
    }
}

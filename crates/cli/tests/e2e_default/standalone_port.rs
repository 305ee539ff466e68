//! The standalone port, and the order of pipelined writes on both ports.

use crate::support::harness::{TestCluster, expect_exit};
use crate::support::socket::{Socket, until};
use proto::values::reply::Reply;

const DISABLED: &str = "ERR This instance has cluster support disabled";

fn standalone(cluster: &TestCluster, id: u64) -> Socket {
    Socket::connect(cluster.node(id).standalone.as_deref().expect("the port is free"))
}

#[test]
fn a_node_is_one_server_on_its_standalone_port_and_a_cluster_on_its_main_port() {
    let mut cluster = TestCluster::start_with(1, |plan| {
        plan.has_optional_ports = true;
        plan.password = Some("sesame".to_owned());
        plan.environment.push(("QUARTET_REQUIREPASS".to_owned(), "sesame".to_owned()));
        plan.flags.extend(["--cores", "3", "--shards", "4"].map(Into::into));
    });
    let port = cluster.plan().port;
    let mut main = Socket::connect(&cluster.node(1).resp);
    assert!(main.text("HELLO 2 AUTH default sesame").contains("mode cluster"));
    assert_eq!((main.info("cluster_enabled"), main.info("tcp_port")), (1, port.into()));
    assert_eq!(main.text("CONFIG GET cluster-enabled"), "cluster-enabled yes");
    assert!(!main.call("CLUSTER SLOTS").is_error() && main.call("READONLY") == Reply::OK);

    // Connections go to the workers in turn.
    let mut clients: Vec<Socket> = (0..3).map(|_| standalone(&cluster, 1)).collect();
    for client in &mut clients {
        assert_eq!(client.text("RESET"), main.text("RESET"));
        assert!(client.text("CLUSTER SLOTS").contains("NOAUTH"));
        assert!(client.text("HELLO 2 AUTH default sesame").contains("mode standalone role master"));
        assert!(client.text("INFO server").contains("redis_mode:standalone\r\n"));
        assert_eq!((client.info("cluster_enabled"), client.info("tcp_port")), (0, u64::from(port) + 378));
        assert_eq!(
            client.text("CONFIG GET cluster-enabled port"),
            format!("cluster-enabled no port {}", port + 378)
        );
        for line in ["CLUSTER SLOTS", "cluster info", "CLUSTER COUNTKEYSINSLOT 1", "CLUSTER MEET host 1"] {
            assert_eq!(client.call(line), Reply::error(DISABLED), "{line}");
        }
        for line in ["READONLY", "READWRITE", "ASKING"] {
            assert_eq!(client.call(line), Reply::error(DISABLED), "{line}");
        }
        assert!(client.text("CLUSTER NONSENSE").contains("unknown subcommand"));
        client.send("MULTI\nCLUSTER NODES\nMSET a 1 b 2");
        for _ in 0..3 {
            assert!(!client.reply().is_error());
        }
        assert_eq!(client.call("EXEC"), Reply::Array(vec![Reply::error(DISABLED), Reply::OK]));
    }
    assert_eq!(main.call("AUTH sesame"), Reply::OK);
    assert_eq!(main.text("MGET a b"), "1 2");

    cluster.stop(1).expect("a graceful stop");
    assert!(clients.iter_mut().all(|client| client.try_reply().is_none()));
}

/// The record's leader is far from the writer, and close to the reader. So a later write that did
/// not wait for the record would be visible well before it.
#[test]
#[ignore = "ci: starts processes"]
fn a_pipelined_record_is_visible_with_its_announcement_and_on_the_standalone_port_with_any_write() {
    let mut cluster = TestCluster::start_with(3, |plan| {
        plan.has_optional_ports = true;
        plan.flags.extend(["--shards", "3"].map(Into::into));
    });
    cluster.leads_evenly();
    let led_by = |id| (0..).map(|number| format!("{{{number}}}")).find(|tag| cluster.leader_of(tag) == id);
    let near = led_by(1).expect("a tag");
    let far = led_by(2).expect("a tag");
    let [mut near_reader, mut far_reader, mut subscriber] =
        [1, 2, 1].map(|id| Socket::connect(&cluster.node(id).resp));
    subscriber.call("SUBSCRIBE news");
    expect_exit(&cluster.quartet(&["fault", "delay", "60", "1", "2"]), 0);

    let main = || Socket::connect(&cluster.node(1).resp);
    let cases = [
        (main(), "RPUSH KEY id"),
        (main(), "XADD KEY * id 1"),
        (main(), "ZADD KEY 1 id"),
        (main(), "PUBLISH news id"),
        (standalone(&cluster, 1), "SET KEY id"),
        (standalone(&cluster, 1), "INCR KEY"),
    ];
    for (number, (mut writer, later)) in cases.into_iter().enumerate() {
        let record = format!("{far}record{number}");
        let key = format!("{near}later{number}");
        writer.send(&format!("SET {record} data\n{}", later.replace("KEY", &key)));
        if later.starts_with("PUBLISH") {
            assert_eq!(subscriber.next_text(), "message news id");
        } else {
            until("the later write is visible", || {
                near_reader.call(&format!("EXISTS {key}")) == Reply::Int(1)
            });
        }
        assert_eq!(far_reader.call(&format!("GET {record}")), Reply::bulk("data"), "{later}");
        assert!(writer.reply() == Reply::OK && !writer.reply().is_error(), "{later}");
    }
}

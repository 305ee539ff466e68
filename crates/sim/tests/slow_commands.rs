//! Requests with the default deadline wait out a slow command, also in a busy frontend.

use proto::request::level::Level;
use sim::clients::call::Call;
use sim::clients::style::Style;
use sim::params::Params;
use sim::world::World;
use sim::world::schedule::{MILLISECOND, SECOND};
use std::cell::Cell;
use std::rc::Rc;

/// Sends each pipeline to its node after its delay, and returns how many calls succeed.
fn successes(shards: u32, pipelines: Vec<(usize, u64, Vec<Call>)>) -> usize {
    let mut world = World::scripted(Params::scripted(3, shards), |_| {});
    world.start_cluster().unwrap();
    // The leaders are balanced by then.
    world.run_for(5 * SECOND).unwrap();
    let count = Rc::new(Cell::new(0));
    for (node, delay_ms, calls) in pipelines {
        let count = count.clone();
        world.spawn(node, Style::PLAIN, async move |mut client| {
            client.sleep(delay_ms * MILLISECOND).await;
            let results = client.call_all(calls).await;
            count.set(count.get() + results.iter().flatten().count());
        });
    }
    world.run_for(9 * SECOND).unwrap();
    count.get()
}

#[test]
fn commands_that_were_queued_for_admission_wait_for_a_slow_script() {
    for delay_ms in [0, 6] {
        let mut pipelines = vec![(0, 0, vec![Call::new("INCR n"); 100]); 10];
        pipelines.push((0, delay_ms, vec![Call::script("return 1", &["slow:3s"])]));
        assert_eq!(successes(1, pipelines), 1_001, "after {delay_ms} ms");
    }
}

fn causal(line: &str) -> Call {
    Call::new(line).at(Level::Causal)
}

/// When its script ends, the first node finds a watermark among its inputs. So it looks at its
/// waiting requests before its next flush. It leads the shard of `b`, and the second that of `a`.
#[test]
fn a_write_behind_a_causal_one_waits_for_a_slow_script_on_its_own_worker() {
    let pipelines = vec![
        (1, 0, vec![Call::script("return 1", &["slow:1s:{a}"])]),
        (0, 100, vec![causal("SET a 1"), Call::new("INCR a")]),
        (0, 900, vec![Call::script("return 1", &["slow:3s:{b}"])]),
        (2, 1_500, vec![causal("SET {a}other 1")]),
    ];
    assert_eq!(successes(2, pipelines), 5);
}

/// The writes wait for the time of the strong one, first while the leader is busy, and then while
/// their own replica is. Neither is an outage that would justify another replica.
#[test]
fn pipelined_causal_writes_wait_while_a_leader_and_then_their_replica_apply_a_slow_write() {
    let writes = vec![Call::new("SET b 1"), Call::new("SESSION TOKEN"), causal("SET a 1"), causal("SET a 2")];
    assert_eq!(successes(2, vec![(1, 0, vec![Call::new("INCR slow:4s:{a}")]), (2, 100, writes)]), 5);
}

//! Tellers move money between accounts in different shards: with a Lua script, with `MULTI`, and
//! with `WATCH`. Each transfer also stores a receipt, which is sometimes too large.
//!
//! The balances must always sum to zero. In the end they must be exactly what the receipts add up
//! to, with a receipt for every acknowledged transfer and none for a rejected one.

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::{CallError, CallResult, Client};
use crate::clients::replies::{elements, number};
use proto::limits::MAX_VALUE_BYTES;
use proto::request::level::Level;
use proto::values::reply::Reply;
use std::cell::RefCell;
use std::rc::Rc;

const INVARIANT: &str = "a transfer takes effect whole and once, or not at all";
const ACCOUNTS: usize = 4;
const TELLERS: usize = 3;

/// Reads and assigns, so that a lost update shows.
const TRANSFER: &str = "
    for account, sign in ipairs({-1, 1}) do
        local balance = tonumber(redis.call('GET', KEYS[account]) or 0)
        redis.call('SET', KEYS[account], balance + sign * ARGV[1])
    end
    return redis.call('SET', KEYS[3], ARGV[2])";

#[derive(Debug)]
struct Transfer {
    from: usize,
    to: usize,
    amount: i64,
    receipt: String,
}

type Transfers = Rc<RefCell<Vec<(Transfer, CallResult)>>>;
type Accounts = [String; ACCOUNTS];

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let transfers = Transfers::default();
    let accounts: Accounts = std::array::from_fn(|nth| deployment.key(format_args!("account:{nth}")));
    for _ in 0..TELLERS {
        let style = launcher.style();
        launcher.spawn(style, |client| teller(client, deployment, accounts.clone(), transfers.clone()));
    }
    let style = launcher.style();
    launcher.spawn(style, |client| auditor(client, accounts, transfers));
}

async fn teller(mut client: Client, deployment: Deployment, accounts: Accounts, transfers: Transfers) {
    while client.continues().await {
        let from = client.random.index(ACCOUNTS);
        let transfer = Transfer {
            from,
            to: (from + 1 + client.random.index(ACCOUNTS - 1)) % ACCOUNTS,
            amount: client.random.between(1, 1_000) as i64,
            receipt: deployment.key(format_args!("receipt:{}", client.unique())),
        };
        let result = send(&mut client, &accounts, &transfer).await;
        transfers.borrow_mut().push((transfer, result));
    }
}

async fn send(client: &mut Client, accounts: &Accounts, transfer: &Transfer) -> CallResult {
    let Transfer { amount, receipt, .. } = transfer;
    let from = &accounts[transfer.from];
    let to = &accounts[transfer.to];
    let is_oversized = client.random.chance(1, 100);
    let scan = if is_oversized { vec![0; MAX_VALUE_BYTES + 1].into() } else { client.value("paid") };
    // The value of a condition has the limit of any other argument.
    let store =
        Call::new(format!("SET {receipt}{}", if is_oversized { " paid IFNE" } else { "" })).arg(scan.clone());
    let credit = Call::new(format!("INCRBY {to} {amount}"));
    match client.random.below(3) {
        0 => {
            client.call(Call::script(TRANSFER, &[from, to, receipt]).arg(amount.to_string()).arg(scan)).await
        }
        1 => {
            client
                .call(Call::transaction([Call::new(format!("DECRBY {from} {amount}")), store, credit]))
                .await
        }
        _ => {
            let Ok(balance) = watch(client, from).await else {
                client.disconnect().await;
                return Err(CallError::Rejected);
            };
            let debit = Call::new(format!("SET {from} {}", number(&balance) - amount));
            match client.continue_with(Call::transaction([debit, store, credit])).await {
                Ok(Reply::Nil | Reply::NilArray) => Err(CallError::Rejected),
                result => result,
            }
        }
    }
}

async fn watch(client: &mut Client, account: &str) -> CallResult {
    client.call(Call::new(format!("WATCH {account}"))).await?;
    client.continue_with(Call::new(format!("GET {account}"))).await
}

async fn auditor(mut client: Client, accounts: Accounts, transfers: Transfers) {
    let read = Call::new(format!("MGET {}", accounts.join(" ")));
    let balances = |reply: &Reply| elements(reply).into_iter().map(number).collect::<Vec<i64>>();
    while client.continues().await {
        let level = client.level().max(Level::Sequential);
        if let Ok(reply) = client.call(read.clone().at(level)).await {
            let is_balanced = balances(&reply).into_iter().sum::<i64>() == 0;
            client.check(is_balanced, INVARIANT, || format!("the balances are {reply:?} at {level:?}"));
        }
    }
    client.settle().await;
    let transfers = transfers.take();
    let mut expected = [0; ACCOUNTS];
    let receipts = client
        .read_settled(transfers.iter().map(|(it, _)| Call::new(format!("EXISTS {}", it.receipt))))
        .await;
    for ((transfer, result), count) in transfers.iter().zip(receipts.iter().map(number)) {
        let holds = *result == Err(CallError::Unknown) || result.is_ok() == (count == 1);
        client.check(holds, INVARIANT, || format!("{transfer:?} got {result:?}, and has {count} receipts"));
        expected[transfer.from] -= count * transfer.amount;
        expected[transfer.to] += count * transfer.amount;
    }
    let found = balances(&client.read_settled([read]).await[0]);
    client.check(found == expected, INVARIANT, || {
        format!("the balances are {found:?} instead of {expected:?}")
    });
}

//! Concurrent updates of one grant share a write, and never exceed its uses.

use std::cell::Cell;

use super::*;

fn take(bao: &Bao) -> Taken {
    bao.world.run(bao.process().take_use(&key(), None, bao.now())).unwrap()
}

/// Sends 200 requests, 40 at a time, and returns how many got a use. None may fail.
fn use_200_times(bao: &Bao, stores: &[OpenBaoStore<World>]) -> usize {
    let five_uses = async |store: &OpenBaoStore<World>| {
        let mut results = Vec::new();
        for _ in 0..5 {
            results.push(store.take_use(&key(), None, bao.now()).await);
        }
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        uses(&results)
    };
    bao.world.run_all(stores.iter().cycle().take(40).map(five_uses)).into_iter().sum()
}

#[test]
fn waiting_uses_share_a_write() {
    for (processes, most_writes) in [(1, 10), (4, 100)] {
        for is_isolated in [false, true] {
            let bao = Bao::new();
            if is_isolated {
                bao.world.isolate_tasks();
            }
            assert!(put(&bao, grant(&bao, 333, 300)));
            let stores = bao.processes(processes);
            bao.world.forget();
            assert_eq!(use_200_times(&bao, &stores), 200);
            // Isolated tasks poll for their results, so the one that holds the lock gets ahead of the others.
            let most_writes = if is_isolated { most_writes + 20 } else { most_writes };
            assert!(bao.world.writes() <= most_writes, "{processes} {is_isolated}: {}", bao.world.writes());
            assert_eq!(use_200_times(&bao, &stores), 133);
            if is_isolated {
                assert_eq!(bao.world.clock().wakes_between_tasks(), 0);
            }
        }
    }
}

#[test]
fn waiting_grants_share_a_write() {
    let bao = Bao::new();
    let (store, key) = (bao.process(), key());
    let results = bao.world.run_all((0..40).map(|_| store.put(&key, grant(&bao, 5, 300), bao.now())));
    assert!(results.into_iter().all(Result::unwrap));
    assert_eq!(bao.world.writes(), 2);
    assert_eq!(use_200_times(&bao, &[store]), 5);
}

#[test]
fn combined_uses_are_checked_with_their_own_sender_key_and_time() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 9, 300)));
    let (store, key, other) = (bao.process(), key(), Key::of("jkt", &[]));
    let now = bao.now();
    let late = Now { wall: now.wall + 300 * SECOND, ..now };
    let requests = [(None, now), (None, now), (Some(&other), now), (None, late), (None, now)];
    let results = bao.world.run_all(requests.map(|(sender, now)| store.take_use(&key, sender, now)));
    assert!(matches!(results[2..4], [Ok(Taken::OtherSender), Ok(Taken::Nothing)]), "{results:?}");
    assert_eq!(uses(&results), 3);
    assert_eq!(use_200_times(&bao, &[store]), 6);
}

#[test]
fn request_cancelled_while_waiting_consumes_nothing() {
    let bao = Bao::new();
    assert!(put(&bao, grant(&bao, 9, 300)));
    let (store, key) = (bao.process(), key());
    let mut takes: Vec<_> = (0..6).map(|_| Box::pin(store.take_use(&key, None, bao.now()))).collect();
    takes.iter_mut().for_each(|take| bao.world.poll_once(take));
    takes.truncate(3);
    assert_eq!(uses(&bao.world.run_all(takes)), 3);
    assert!(matches!(take(&bao), Taken::Use(Remembered { uses: Some(5), .. })));
}

/// Polls `work` until it has sent a write.
fn poll_until_write<T>(bao: &Bao, work: &mut std::pin::Pin<Box<impl Future<Output = T>>>) {
    bao.world.forget();
    for _ in 0..10 {
        bao.world.poll_once(work);
        if bao.world.writes() > 0 {
            return;
        }
        bao.world.run(bao.world.sleep(Duration::from_millis(1)));
    }
    panic!("no write was sent");
}

#[test]
fn waiters_take_over_from_request_cancelled_during_its_write() {
    for (outcome, expected) in [(Outcome::Success, 3), (Outcome::RequestLost, 4), (Outcome::Late, 3)] {
        let bao = Bao::new();
        assert!(put(&bao, grant(&bao, 9, 300)));
        let (store, key) = (bao.process(), key());
        let mut takes: Vec<_> = (0..6).map(|_| Box::pin(store.take_use(&key, None, bao.now()))).collect();
        takes.iter_mut().for_each(|take| bao.world.poll_once(take));
        bao.world.run(takes.remove(0)).unwrap();
        // If this write is applied, it spends five of the eight remaining uses, and no request gets them.
        bao.inject_on_next_write(outcome);
        poll_until_write(&bao, &mut takes.remove(0));
        let results = bao.world.run_all(takes);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert_eq!(uses(&results), expected);
    }
}

#[test]
fn grant_written_by_cancelled_request_is_not_refilled() {
    let bao = Bao::new();
    let (store, key) = (bao.process(), key());
    let mut puts: Vec<_> = (0..3).map(|uses| Box::pin(store.put(&key, grant(&bao, uses, 300), bao.now()))).collect();
    puts.iter_mut().for_each(|put| bao.world.poll_once(put));
    bao.world.run(puts.remove(0)).unwrap();
    poll_until_write(&bao, &mut puts.remove(0));
    assert_eq!(use_200_times(&bao, &bao.processes(1)), 2, "the write included the waiting grant");
    assert!(bao.world.run(puts.remove(0)).unwrap());
    assert_eq!(take(&bao), Taken::Nothing);
}

#[test]
fn grant_is_not_refilled_after_lost_response() {
    // After 12 more writes, the server no longer has the version that would show who wrote it.
    for count in [2, 12] {
        let bao = Bao::new();
        let (store, key) = (bao.process(), key());
        let mut put = Box::pin(store.put(&key, grant(&bao, count, 300), bao.now()));
        bao.inject_on_next_write(Outcome::ResponseLost);
        poll_until_write(&bao, &mut put);
        assert!((0..count).all(|_| matches!(take(&bao), Taken::Use(_))));
        assert!(bao.world.run(put).unwrap());
        assert_eq!(take(&bao), Taken::Nothing, "{count}");
    }
}

#[test]
fn use_limit_holds_with_lost_writes_and_cancellations() {
    for seed in 0..20 {
        let bao = Bao::new();
        assert!(put(&bao, grant(&bao, 50, 3000)));
        inject_random_faults(&bao, seed);
        let (stores, key) = (bao.processes(3), key());
        let granted = Cell::new(0);
        let request = async |index: usize| {
            bao.world.sleep(Duration::from_millis(index as u64)).await;
            let limit = if index % 4 == 3 { Duration::from_millis(seed) } else { 600 * SECOND };
            let taken = baokit_core::within(&bao.world, limit, stores[index % 3].take_use(&key, None, bao.now())).await;
            granted.set(granted.get() + uses(taken.as_slice()));
        };
        bao.world.run_all((0..100).map(&request));
        assert!((1..=50).contains(&granted.get()), "seed {seed}: {granted:?}");
    }
}

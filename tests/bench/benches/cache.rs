//! Measures cache hit latency in a small and a large cache, and the memory used per secret.
//! The results are informational and never fail a run. Run with `tests/bench/run --times`.

#![allow(missing_docs, reason = "benchmark binary")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::hint::black_box;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use baokit_bench::{Cached, DATA};
use baokit_core::SecretUri;

const FEW: usize = 100;
const MANY: usize = 100_000;
/// Reads per sample.
const READS: usize = 5_000;
/// Samples per measurement. The fastest is reported, because noise can only add time.
const SAMPLES: usize = 60;

/// Bytes currently allocated, excluding allocator overhead.
static ALLOCATED: AtomicUsize = AtomicUsize::new(0);

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

#[allow(unsafe_code, reason = "GlobalAlloc is an unsafe trait; this only forwards to the system allocator")]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.fetch_add(layout.size(), Ordering::Relaxed);
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED.fetch_sub(layout.size(), Ordering::Relaxed);
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Returns the mean nanoseconds per read, cycling through `keys`.
fn sample<T>(keys: &[T], read: impl Fn(&T)) -> f64 {
    let start = Instant::now();
    keys.iter().cycle().take(READS).for_each(read);
    start.elapsed().as_nanos() as f64 / READS as f64
}

/// Returns the fastest sample for each cache. Samples alternate so that noise affects both equally.
fn compare<T>(caches: [(&Cached, &[T]); 2], read: impl Fn(&Cached, &T)) -> [f64; 2] {
    let mut best = [f64::MAX; 2];
    for _ in 0..SAMPLES {
        for (best, (cache, keys)) in best.iter_mut().zip(caches) {
            *best = best.min(sample(keys, |key| read(cache, key)));
        }
    }
    best
}

fn uris(indices: impl Iterator<Item = usize>) -> (Vec<String>, Vec<SecretUri>) {
    let texts: Vec<_> = indices.map(Cached::uri).collect();
    let parsed = texts.iter().map(|text| SecretUri::parse(text).expect("valid URI")).collect();
    (texts, parsed)
}

fn row(name: &str, [few, many]: [f64; 2]) {
    println!("{name:<44}{few:>10.0} ns{many:>14.0} ns{:>10.2}", many / few);
}

fn main() {
    if !std::env::args().any(|argument| argument == "--bench") {
        // Skip the benchmark under `cargo test --all-targets`, which doesn't pass `--bench`.
        return;
    }
    let few = Cached::new(FEW);
    let before = ALLOCATED.load(Ordering::Relaxed);
    let many = Cached::new(MANY);
    let bytes = (ALLOCATED.load(Ordering::Relaxed) - before) as f64 / MANY as f64;
    println!("each of {MANY} cached secrets takes {:.0} bytes beyond its {DATA} bytes of data", bytes - DATA as f64);

    let (texts, parsed) = uris(0..FEW);
    println!("\n{:<44}{:>10}{:>18}{:>13}", "cached read", "of 100", "of 100,000", "ratio");
    // Read the same 100 secrets from both caches, like an application with a small working set.
    let from_parsed = |cache: &Cached, uri: &SecretUri| drop(black_box(cache.read_uri(uri)));
    row("100 secrets, parsed URIs", compare([(&few, &parsed[..]), (&many, &parsed[..])], from_parsed));
    let from_text = |cache: &Cached, text: &String| drop(black_box(cache.read(text)));
    row("100 secrets, URI strings", compare([(&few, &texts[..]), (&many, &texts[..])], from_text));
    // These cases exceed the CPU caches, so the slowdown comes from memory latency.
    let (_, spread) = uris((0..FEW).map(|index| index * (MANY / FEW)));
    row("100 secrets spread across the cache", compare([(&few, &parsed[..]), (&many, &spread[..])], from_parsed));
    let (_, all) = uris((0..READS).map(|index| index * 7919 % MANY));
    row("5,000 scattered secrets", compare([(&few, &parsed[..]), (&many, &all[..])], from_parsed));
}

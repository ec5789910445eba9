//! Runs jobs with the Rust clients, on a single-threaded runtime.

mod clients;

use std::collections::HashMap;
use std::pin::Pin;

use baokit_peers::{Job, Result, checked, serve};
use clients::{Baokit, Client, Openbao, Reqwest, Vaultrs};

type Lane = Pin<Box<dyn Future<Output = Result<usize>>>>;
type Lanes = Box<dyn Fn(&Job) -> Vec<Lane>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut clients: HashMap<_, Lanes> = HashMap::new();
    serve(async |job| {
        let key = (job.client.clone(), job.operation.clone(), job.lanes);
        let lanes = clients.remove(&key).map_or_else(|| connect(job), Ok)?;
        Ok(clients.entry(key).or_insert(lanes)(job))
    })
    .await
}

fn connect(job: &Job) -> Result<Lanes> {
    Ok(match (job.client.as_str(), job.operation.as_str()) {
        ("baokit", "many") => batches(Baokit::new("many")?),
        ("baokit", operation) => loops(Baokit::new(operation)?),
        ("reqwest", _) => loops(Reqwest::new()?),
        ("vaultrs", _) => loops(Vaultrs::new()?),
        ("openbao", _) => loops(Openbao::new()?),
        (other, _) => return Err(format!("unknown client {other}").into()),
    })
}

fn loops(client: impl Client + 'static) -> Lanes {
    let client = &*Box::leak(Box::new(client));
    Box::new(move |job| job.paths().map(|path| Box::pin(repeat(client, job.clone(), path)) as Lane).collect())
}

async fn repeat(client: &impl Client, job: Job, path: String) -> Result<usize> {
    let mut sum = 0;
    for _ in 0..job.repeats {
        sum += match job.operation.as_str() {
            "write" => client.write(&path).await?.try_into()?,
            "list" => client.list(&path).await?.len(),
            _ => client.read(&path).await?,
        };
    }
    Ok(sum)
}

fn batches(Baokit(client): Baokit) -> Lanes {
    Box::new(move |job| vec![Box::pin(read_many(client.clone(), job.clone()))])
}

async fn read_many(client: baokit::Client, job: Job) -> Result<usize> {
    let paths: Vec<_> = job.paths().collect();
    let uris: Vec<_> = paths.iter().map(|path| format!("openbao+kv2://secret/{path}#token")).collect();
    let mut sum = 0;
    for _ in 0..job.repeats {
        for (path, secret) in paths.iter().zip(client.read_many(&uris).await?) {
            sum += checked(path, secret?.expose_str()?)?;
        }
    }
    Ok(sum)
}

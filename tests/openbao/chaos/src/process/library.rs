//! Executes a call with a client in this process.

use baokit::{Client, ReadOptions, Result};

use super::{Call, Op, Reply, Status};
use crate::cluster::MOUNT;

pub(super) async fn call(client: &Client, call: &Call) -> Result<Reply> {
    let (uri, value) = (call.uri(), call.value());
    Ok(match call.op {
        Op::Read => {
            let options = if call.strong { ReadOptions::new().strong() } else { ReadOptions::new() };
            let secret = client.read_with(uri, options).await?;
            Reply::read(secret.version(), secret.expose())
        }
        Op::Metadata => {
            let all = client.versions(uri).await?;
            Reply::metadata(all.versions().iter().map(|it| Status::new(it.deletion_time(), it.is_destroyed())))
        }
        Op::List => {
            let (mut pages, mut names) = (client.list(uri)?, Vec::new());
            while let Some(page) = pages.next().await? {
                names.extend(page);
            }
            Reply::list(names)
        }
        Op::Cas => Reply::wrote(client.kv2(MOUNT).write(call.path(), value).cas(call.version).await?.version()),
        Op::Put | Op::Write => Reply::wrote(client.write(uri, value).await?.new_version),
        Op::Rotate => Reply::wrote(client.rotate_or_create(uri, value).await?.new_version),
        Op::Patch => Reply::wrote(client.patch(uri, value).await?.new_version),
        Op::Delete => client.delete(uri).await.map(|()| Reply::default())?,
        Op::Undelete => client.undelete(uri, &[call.version]).await.map(|()| Reply::default())?,
        Op::Destroy => client.destroy(uri, &[call.version]).await.map(|()| Reply::default())?,
    })
}

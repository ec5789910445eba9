//! Copies and moves secrets. Every step is authorised before the first one runs.

use std::pin::pin;
use std::time::Duration;

use baokit_core::{Copied, Created, Host};

use super::record::{Completion, OpenEvent};
use super::{Enforcer, Permit, Who};
use crate::audit::{Kind, KvVersion};
use crate::caller::traced;
use crate::error::{Code, Error, Result};
use crate::kv2::{self, OnBehalfOf, Transfer, Transferred};
use crate::operation::Outcome;
use crate::policy::{self, Store};
use crate::providers::Changed;
use crate::purpose::Purpose;
use crate::resource::Resource;

/// The permits for a copy or move.
pub(crate) struct TransferPermits {
    read: Permit,
    /// The permit to delete the source, for a move.
    delete: Option<Permit>,
    write: Permit,
}

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Obtains permits to read `from`, to write `to` and, for a move, to delete `from`. If a later permit is denied or
    /// the caller disconnects, the read permit is still audited.
    pub(crate) async fn permit_transfer(
        &self,
        who: &mut Who<'_>,
        from: Resource,
        to: Resource,
        moves: bool,
    ) -> Result<TransferPermits> {
        if who.identify(&self.bearer, &self.host).await.is_ok() && who.check_audience(&self.settings).is_ok() {
            // Check all scopes first, to avoid querying the PDP about a transfer that can't complete.
            let delete = moves.then_some((Purpose::Delete, &from));
            for (purpose, resource) in [(Purpose::Read, &from)].into_iter().chain(delete).chain([(Purpose::Write, &to)])
            {
                policy::check_scope(&self.settings, who.caller(), purpose)
                    .map_err(|error| self.refuse(who, purpose, Some(resource), error))?;
            }
        }
        let read = Box::pin(self.permit(who, Purpose::Read, from.clone())).await?;
        let event = OpenEvent::new(|completion| self.record_completion(&read, Kind::Permit, completion));
        let others = async {
            let delete = if moves { Some(Box::pin(self.permit(who, Purpose::Delete, from)).await?) } else { None };
            let write = Box::pin(self.permit(who, Purpose::Write, to)).await?;
            // The source may have changed during the later PDP queries.
            for source in [&read].into_iter().chain(&delete) {
                traced(read.caller.context.trace_parent, Box::pin(self.require_same_owner(source)).as_mut()).await?;
            }
            Ok((delete, write))
        };
        let others = others.await;
        event.end_if_failed(&others);
        let (delete, write) = others?;
        Ok(TransferPermits { read, delete, write })
    }

    /// Copies a secret and, for a move, deletes the source. Source and destination are audited separately, and so are
    /// a move's read and deletion of the source.
    ///
    /// # Errors
    /// The provider's error; [`Code::OperationNotSupported`] unless both are in the same provider and it supports
    /// copying; [`Code::MoveIncomplete`] if the copy succeeded but the source wasn't deleted.
    pub(crate) async fn transfer(&self, permits: TransferPermits, overwrite: bool) -> Result<Outcome> {
        let (began, TransferPermits { read, delete, write }) = (self.host.now(), permits);
        let (moves, taken) = (delete.is_some(), delete.as_ref().map_or(Kind::Permit, |_| Kind::VersionDeleted));
        let taking = delete.as_ref().unwrap_or(&read);
        let read_event = OpenEvent::new(|completion| self.record_completion(taking, taken, completion));
        let write_event = OpenEvent::new(|completion| self.record_completion(&write, Kind::Written, completion));
        let (source, destination) = (&read.access.resource, &write.access.resource);
        let trace_parent = write.caller.context.trace_parent;
        let copied = traced(trace_parent, pin!(self.copy(&read, &write, overwrite, moves, began.wall))).await;
        let copied = self.count_unreachable(destination, copied);
        let version = copied.as_ref().ok().map(|it| KvVersion::One(it.copied.source_version));
        if moves && copied.is_ok() {
            // Otherwise a search for the source's readers would miss a caller who moved it and read the copy.
            let completion = Completion { version: version.clone(), ..Completion::default() };
            self.record_completion(&read, Kind::Permit, completion);
        }
        let done = copied.as_ref().map(|it| outcome_of(&it.copied)).map_err(Error::clone);
        write_event.end(Completion::of(&done, None));
        let ended = match (&copied, self.client_of(source)) {
            (Ok(copied), Some(client)) if moves => {
                traced(trace_parent, pin!(kv2::finish_move(client, source, destination, copied))).await
            }
            (copied, _) => copied.as_ref().map(drop).map_err(Error::clone),
        };
        let spent = self.host.now().monotonic.saturating_sub(began.monotonic);
        let name = if moves { "move" } else { "copy" };
        self.audit.metrics().provider_latency(destination.provider(), name, spent);
        read_event.end(Completion { version, code: ended.as_ref().err().map(Error::code), ..Completion::default() });
        ended.and(done)
    }

    async fn copy(
        &self,
        read: &Permit,
        write: &Permit,
        overwrite: bool,
        moves: bool,
        wall: Duration,
    ) -> Result<Transferred> {
        let (source, destination) = (&read.access.resource, &write.access.resource);
        let from = self.client_of(source).ok_or_else(|| self.cannot_transfer(source))?;
        let to = self.client_of(destination).ok_or_else(|| self.cannot_transfer(destination))?;
        if !std::ptr::eq(from, to) {
            return Err(
                Error::new(Code::OperationNotSupported).because("source and destination have different providers")
            );
        }
        self.verify_mount(from, source).await?;
        self.verify_mount(to, destination).await?;
        let behalf = OnBehalfOf { caller: &write.caller, wall, shares_cache: false, is_verbatim: false };
        let expects_new = write.decided_on.as_ref().is_some_and(|attributes| attributes.is_new);
        kv2::copy(from, source, destination, Transfer { overwrite, moves, expects_new, behalf }).await
    }
}

fn outcome_of(copied: &Copied) -> Outcome {
    let created = (copied.old_version == 0).then_some(Created::Secret);
    Outcome::Changed(Changed::of_kv2(copied.old_version, copied.new_version, created))
}

// The generated classes for administrative operations. [Client.sys] is the entry point.

package org.baokit

import kotlin.time.Duration

/** Administrative operations, on any of the client's nodes or on a specific one. */
public typealias Sys = org.baokit.ffi.Sys

/** Raft cluster operations. */
public typealias Raft = org.baokit.ffi.Raft

/** AppRole operations for one mount. */
public typealias AppRole = org.baokit.ffi.AppRole

/** Consumes a redacted wrapping token, such as that of an [approval][BaokitException.approval], and returns the response. */
public suspend fun Sys.unwrap(token: SecretValue, timeout: Duration? = null): SecretValue = unwrap(token.exposeString(), timeout)

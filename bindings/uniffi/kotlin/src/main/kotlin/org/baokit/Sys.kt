// Aliases of the generated classes for administrative operations. [Client.sys] is the entry point.

package org.baokit

/** Administrative operations, on any of the client's nodes or on a specific one. */
public typealias Sys = org.baokit.ffi.Sys

/** Raft cluster operations. */
public typealias Raft = org.baokit.ffi.Raft

/** AppRole operations for one mount. */
public typealias AppRole = org.baokit.ffi.AppRole

// An operator's tasks, as the generated half has them: [Client.sys] returns the first of these classes.

package org.baokit

/** The operations for operators, on any node of the client or on one. */
public typealias Sys = org.baokit.ffi.Sys

/** The operations on the Raft cluster. */
public typealias Raft = org.baokit.ffi.Raft

/** The operations on AppRole at one mount. */
public typealias AppRole = org.baokit.ffi.AppRole

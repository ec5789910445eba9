// List results. The aliases of core's result types are generated in Results.kt.

package org.baokit

/** The names in a folder, with the metadata of each secret. */
public typealias Entries = org.baokit.ffi.Entries

/** The names in a folder. */
public typealias Names = org.baokit.ffi.Names

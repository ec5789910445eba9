// Detects pooled OkHttp connections that the server has closed, or that were idle for too long.

package org.baokit

import okhttp3.Connection
import okhttp3.Protocol
import java.io.IOException
import java.net.SocketTimeoutException
import java.util.Collections
import java.util.WeakHashMap
import java.util.concurrent.ConcurrentHashMap

/** A check takes a millisecond, so a connection that responded this recently is trusted. */
private const val TRUSTED_MILLIS = 100L

/** A NAT may drop an idle connection silently, and a request on it would then look like one to a slow server. */
private const val MAX_IDLE_MILLIS = 60_000L

/**
 * Checks HTTP/1.1 connections before a request is written to them. OkHttp does that only after 10 idle seconds, but Node and
 * uvicorn close a connection after 5, and a write that is lost on it can't be resent.
 */
internal class IdleConnections {
    /** By the wall clock, because `System.nanoTime` stops while a phone sleeps. */
    private val lastUsed = Collections.synchronizedMap(WeakHashMap<Connection, Long>())

    private val lastRequests = ConcurrentHashMap<String, Long>()

    /**
     * Returns true if the previous request to [origin] was too long ago to reuse any connection. This covers HTTP/2, whose
     * connection OkHttp keeps even if an exchange on it fails.
     */
    fun recordRequest(origin: String): Boolean {
        val now = System.currentTimeMillis()
        val previous = lastRequests.put(origin, now) ?: return false
        return now - previous > MAX_IDLE_MILLIS
    }

    fun markUsed(connection: Connection) {
        lastUsed[connection] = System.currentTimeMillis()
    }

    fun isUnusable(connection: Connection): Boolean {
        // OkHttp reads HTTP/2 connections continuously, and so notices when they close.
        if (connection.protocol() != Protocol.HTTP_1_1) return false
        lastUsed[connection]?.let { usedAt ->
            val idleMillis = System.currentTimeMillis() - usedAt
            if (idleMillis in 0..TRUSTED_MILLIS) return false
            if (idleMillis > MAX_IDLE_MILLIS) return true
        }
        return try {
            awaitInput(connection)
            // The end of the stream, or a response without a request, such as a 408.
            true
        } catch (error: IOException) {
            error !is SocketTimeoutException
        }
    }

    private fun awaitInput(connection: Connection) {
        val socket = connection.socket()
        val timeout = socket.soTimeout
        socket.soTimeout = 1
        try {
            socket.getInputStream().read()
        } finally {
            socket.soTimeout = timeout
        }
    }
}

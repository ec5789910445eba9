// Decides which credential a connection pool uses. docs/guide/database.md has the rules, which all languages share.

package org.baokit

import java.sql.SQLException
import java.util.concurrent.TimeUnit

/** How long a new user may take to reach a replica, in milliseconds. */
private const val REPLICATION_LIMIT = 5_000

/** The least time between two attempts of a new user while the previous one works. */
private const val PROBE_INTERVAL = 1_000

/** How long before its expiry a replaced user is no longer used. */
private const val EXPIRY_MARGIN = 1_000

/** One generation of the credential. */
internal class PoolLogin(val generation: ULong, val username: String, val password: String) {
    /** In Unix seconds. */
    var expiresAt: ULong? = null

    /** Until then, a rejection may only mean that the user hasn't been replicated. */
    var pendingUntil = monotonicMillis() + REPLICATION_LIMIT
    var attemptedAt = Long.MIN_VALUE
}

/** What to do after a rejected login. */
internal enum class AfterRejection { RETRY, WAIT, REFRESH }

/** The latest credential, and the last one that the database accepted. Threads may share it. */
internal class PoolLogins(private val kept: Kept) {
    private var latest: PoolLogin? = null
    private var accepted: PoolLogin? = null

    /** Reads the handle. While its value is expired, the last one stays in use, since it may still work. */
    fun update() {
        try {
            val current = kept.current()
            current.value.use { remember(current) }
        } catch (error: BaokitException) {
            if (error.code != "CREDENTIAL_EXPIRED") throw SQLException("no valid database credential: ${error.message}", error)
        }
    }

    @Synchronized
    private fun remember(current: KeptValue) {
        if (current.generation > (latest?.generation ?: 0uL)) {
            latest = PoolLogin(current.generation, current.value.exposeField("username"), current.value.exposeField("password"))
        }
        latest?.takeIf { it.generation == current.generation }?.expiresAt = current.expiresAt
    }

    /** Returns the credential for the next login, or `null` if there has never been one. */
    @Synchronized
    fun choose(): PoolLogin? = probe() ?: previous() ?: latest

    /** Returns the new credential if the previous one is still in use, and another attempt is due. */
    @Synchronized
    fun probe(): PoolLogin? = latest
        ?.takeIf { previous() != null && monotonicMillis() >= it.attemptedAt + PROBE_INTERVAL }
        ?.apply { attemptedAt = monotonicMillis() }

    @Synchronized
    fun accept(login: PoolLogin) {
        login.pendingUntil = Long.MIN_VALUE
        if (login.generation > (accepted?.generation ?: 0uL)) accepted = login
    }

    @Synchronized
    fun reject(login: PoolLogin): AfterRejection {
        login.attemptedAt = monotonicMillis()
        if (login === accepted) {
            // The user was revoked, and probably its successor too.
            accepted = null
            latest?.pendingUntil = Long.MIN_VALUE
        }
        return when {
            login !== latest || previous() != null -> AfterRejection.RETRY
            monotonicMillis() < login.pendingUntil -> AfterRejection.WAIT
            else -> AfterRejection.REFRESH
        }
    }

    /** Returns the oldest generation whose connections may stay open. */
    @Synchronized
    fun oldestInUse(): ULong = (previous() ?: latest)?.generation ?: 0uL

    /** Returns the replaced credential that serves until the latest can log in. */
    private fun previous(): PoolLogin? = accepted?.takeIf {
        val expiry = TimeUnit.SECONDS.toMillis(it.expiresAt?.toLong() ?: Long.MAX_VALUE)
        it !== latest && System.currentTimeMillis() + EXPIRY_MARGIN < expiry
    }
}

internal fun monotonicMillis(): Long = TimeUnit.NANOSECONDS.toMillis(System.nanoTime())

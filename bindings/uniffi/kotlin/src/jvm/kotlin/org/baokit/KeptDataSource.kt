// Connects a kept credential to HikariCP. It is in the jar, but not in the AAR.

package org.baokit

import com.zaxxer.hikari.HikariConfig
import com.zaxxer.hikari.HikariDataSource
import com.zaxxer.hikari.SQLExceptionOverride
import com.zaxxer.hikari.pool.HikariPool
import com.zaxxer.hikari.util.DriverDataSource
import kotlinx.coroutines.delay
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeoutOrNull
import java.lang.ref.WeakReference
import java.sql.Connection
import java.sql.SQLException
import java.sql.SQLFeatureNotSupportedException
import java.sql.SQLTransientConnectionException
import java.util.Collections
import java.util.WeakHashMap
import java.util.concurrent.atomic.AtomicInteger
import java.util.concurrent.atomic.AtomicLong
import javax.sql.DataSource
import kotlin.concurrent.timer

/** The SQLSTATEs of a rejected login. */
private val LOGIN_REJECTED = setOf("28000", "28P01")

/** The SQLSTATE of a missing grant, which an open connection also gets after its user was dropped. */
private const val INSUFFICIENT_PRIVILEGE = "42501"

/** Fails if the session's user was dropped or disabled. */
private const val CHECK = "SELECT 1 / count(*) FROM pg_roles WHERE rolname = session_user AND rolcanlogin"

/** The milliseconds between two logins of a user that may not be replicated yet, and between two readings of the handle. */
private const val PAUSE = 500L
private const val MAX_LOGINS = 30

private val LOGIN_KEYS = setOf<Any>("user", "password")
private val LOGIN_IN_URL = Regex("[?&;](user|password)=", RegexOption.IGNORE_CASE)

/**
 * A HikariCP pool that logs in with the `username` and `password` of a kept credential. A replaced user serves until the new one
 * can log in. It needs HikariCP 6.2 or later, starts on first use, and accepts settings until then. Closing it leaves the
 * credential's handle open.
 *
 * @param config the pool's settings, without a user or password. By first use, it needs `jdbcUrl` or `dataSource`
 */
public class KeptDataSource(config: HikariConfig, private val kept: Kept) : HikariDataSource() {
    /** Creates the pool from Java. */
    public constructor(config: HikariConfig, kept: BlockingKept) : this(config, kept.kept)

    private val logins = PoolLogins(kept)

    /** The state of each physical connection. */
    private val states = Collections.synchronizedMap(WeakHashMap<Connection, State>())
    private val failedChecks = AtomicInteger()

    /** The connections of all generations before this one have been evicted. */
    private val evictedBefore = AtomicLong()

    init {
        requireNoLogin(config)
        config.copyStateTo(this)
        maintain()
    }

    private val maintenance = timer("baokit-pool", daemon = true, initialDelay = PAUSE, period = PAUSE) { maintain() }

    /** Checks the settings and applies them. HikariCP calls it before the pool starts. */
    override fun validate() {
        if (hikariPoolMXBean == null) {
            requireNoLogin(this)
            dataSource = Connector(dataSource.let { if (it is Connector) it.given else it })
            exceptionOverride = CheckOnDenial(exceptionOverride.let { if (it is CheckOnDenial) it.given else it })
        }
        super.validate()
    }

    /** Borrows a connection from the pool. Fails immediately if the kept credential is closed. */
    @Throws(SQLException::class)
    override fun getConnection(): Connection {
        // HikariCP would report a closed handle only after its connection timeout.
        logins.update()
        val deadline = monotonicMillis() + connectionTimeout
        var connection = super.getConnection()
        while (true) {
            var isUsable = false
            try {
                isUsable = isUsable(connection)
                if (isUsable) return connection
            } finally {
                if (!isUsable) evictConnection(connection)
            }
            val remaining = deadline - monotonicMillis()
            if (remaining <= 0) throw timeout(null)
            connection = (hikariPoolMXBean as HikariPool).getConnection(remaining)
        }
    }

    /** Returns the handle that the pool was created with, not a copy. */
    public fun credential(): BlockingKept = BlockingKept(kept)

    /** Closes the pool and its connections, but not the kept credential. */
    override fun close() {
        maintenance.cancel()
        super.close()
    }

    private fun isUsable(borrowed: Connection): Boolean {
        val connection = borrowed.unwrap(Connection::class.java)
        val state = states.getValue(connection)
        state.borrowed = WeakReference(borrowed)
        // The credential may have changed during the wait for a connection.
        logins.update()
        logins.probe()?.let { (dataSource as Connector).probe(it) }
        return state.generation >= logins.oldestInUse() && (state.checked == failedChecks.get() || check(connection, state))
    }

    private fun check(connection: Connection, state: State): Boolean = try {
        state.checked = failedChecks.get()
        connection.createStatement().use {
            it.queryTimeout = (validationTimeout / 1000).toInt().coerceAtLeast(1)
            it.execute(CHECK)
        }
        if (!connection.autoCommit) connection.rollback()
        true
    } catch (_: SQLException) {
        // The other connections probably have the same user, so this makes each of them due for a check.
        failedChecks.incrementAndGet()
        false
    }

    private fun maintain() {
        try {
            logins.update()
        } catch (_: SQLException) {
            // The next checkout reports it.
        }
        evictRetired()
    }

    private fun evictRetired() {
        val oldest = logins.oldestInUse().toLong()
        if (evictedBefore.getAndAccumulate(oldest, Math::max) < oldest && !isClosed) hikariPoolMXBean?.softEvictConnections()
    }

    private fun timeout(cause: SQLException?) = SQLTransientConnectionException(
        "$poolName - no valid database credential within ${connectionTimeout}ms: check OpenBao, and the database's replication",
        cause?.sqlState,
        cause,
    )

    private class State(val generation: ULong, failedChecks: Int) {
        /** The pool's number of failed checks when this connection was last known to work. `null` after a denial. */
        @Volatile var checked: Int? = failedChecks

        /** The proxy that the application last got. */
        @Volatile var borrowed: WeakReference<Connection>? = null
    }

    /** Opens the pool's connections, through the application's `DataSource` if it has `given` one. */
    private inner class Connector(
        val given: DataSource?,
        private val database: DataSource = given ?: driver(this@KeptDataSource),
    ) : DataSource by database {
        override fun getConnection(): Connection {
            val deadline = monotonicMillis() + connectionTimeout
            var rejection: SQLException? = null
            var hasRefreshed = false
            repeat(MAX_LOGINS) {
                logins.update()
                var step = AfterRejection.REFRESH
                val login = logins.choose()
                if (login != null) {
                    try {
                        return logIn(login).also { states[it] = State(login.generation, failedChecks.get()) }
                    } catch (error: SQLException) {
                        if (error.sqlState !in LOGIN_REJECTED) throw error
                        rejection = error
                        runCatching { logins.update() }
                        step = logins.reject(login)
                    }
                }
                if (step == AfterRejection.REFRESH && hasRefreshed) throw rejection ?: timeout(null)
                hasRefreshed = hasRefreshed || step == AfterRejection.REFRESH
                await(step, deadline, rejection)
            }
            throw rejection ?: timeout(null)
        }

        override fun getConnection(username: String?, password: String?): Connection =
            throw SQLFeatureNotSupportedException("the kept credential supplies the user: remove the credentials provider")

        fun probe(login: PoolLogin) {
            try {
                logIn(login).close()
            } catch (_: SQLException) {
                // The previous user keeps serving.
            }
        }

        private fun logIn(login: PoolLogin): Connection = database.getConnection(login.username, login.password).also {
            logins.accept(login)
            // HikariCP evicts all connections or none, so do it before this one joins the pool.
            evictRetired()
        }

        private fun await(step: AfterRejection, deadline: Long, rejection: SQLException?) {
            try {
                runBlocking {
                    withTimeoutOrNull(deadline - monotonicMillis()) {
                        if (step == AfterRejection.WAIT) delay(PAUSE)
                        if (step == AfterRejection.REFRESH) kept.refresh().value.close()
                    }
                } ?: throw timeout(rejection)
            } catch (error: BaokitException) {
                // The database's error names the cause, which may not be the credential.
                throw rejection?.apply { addSuppressed(error) }
                    ?: SQLException("no valid database credential: ${error.message}", error)
            } catch (error: InterruptedException) {
                Thread.currentThread().interrupt()
                throw SQLException("interrupted while waiting for a database credential", error)
            }
        }
    }

    /**
     * Schedules a check after "permission denied", which tells a revoked user from a missing grant. HikariCP doesn't say which
     * connection failed, so it applies to those in use.
     */
    private inner class CheckOnDenial(val given: SQLExceptionOverride?) : SQLExceptionOverride {
        override fun adjudicate(error: SQLException): SQLExceptionOverride.Override {
            if (error.sqlState == INSUFFICIENT_PRIVILEGE) {
                val all = synchronized(states) { states.values.toList() }
                all.filter { it.borrowed?.get()?.isClosed == false }.forEach { it.checked = null }
            }
            return given?.adjudicate(error) ?: SQLExceptionOverride.Override.CONTINUE_EVICT
        }
    }
}

private fun requireNoLogin(config: HikariConfig) {
    require(config.username == null && config.password == null) {
        "the HikariConfig has a username or password: remove it, because the kept credential supplies both"
    }
    val hasLoginProperty = config.dataSourceProperties.keys.any { it in LOGIN_KEYS }
    require(!hasLoginProperty && !LOGIN_IN_URL.containsMatchIn(config.jdbcUrl.orEmpty())) {
        "jdbcUrl or dataSourceProperties has a user or password: remove it, because the kept credential supplies both"
    }
}

private fun driver(config: HikariConfig): DataSource {
    require(config.jdbcUrl != null && config.dataSourceClassName == null) {
        "the HikariConfig must name its database with jdbcUrl or dataSource; dataSourceClassName and JNDI aren't supported"
    }
    return DriverDataSource(config.jdbcUrl, config.driverClassName, config.dataSourceProperties, null, null)
}

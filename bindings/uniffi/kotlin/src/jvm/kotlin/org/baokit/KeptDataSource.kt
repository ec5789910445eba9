// Connects a kept credential to HikariCP. It is in the jar, but not in the AAR.

package org.baokit

import com.zaxxer.hikari.HikariConfig
import com.zaxxer.hikari.HikariDataSource
import com.zaxxer.hikari.SQLExceptionOverride
import com.zaxxer.hikari.pool.HikariPool
import com.zaxxer.hikari.util.DriverDataSource
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeoutOrNull
import org.baokit.ffi.PoolAttempts
import org.baokit.ffi.PoolCheckout
import org.baokit.ffi.PoolLogin
import java.lang.ref.WeakReference
import java.sql.Connection
import java.sql.SQLException
import java.sql.SQLFeatureNotSupportedException
import java.sql.SQLTransientConnectionException
import java.util.Collections
import java.util.WeakHashMap
import java.util.concurrent.TimeUnit
import java.util.concurrent.atomic.AtomicLong
import javax.sql.DataSource
import kotlin.concurrent.thread
import kotlin.concurrent.timer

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

    /** Decides which user logs in, and which connections may be used. */
    private val credential = kept.forPool()

    /** The state of each physical connection. */
    private val states = Collections.synchronizedMap(WeakHashMap<Connection, State>())

    /** The connections of all generations before this one have been evicted. */
    private val evictedBefore = AtomicLong()

    private val prober = Worker("baokit-probe")
    private val ownershipChecker = Worker("baokit-ownership")

    /** Whether core's queries apply. It is known from the first login. */
    @Volatile private var isPostgres = false

    init {
        requireNoLogin(config)
        config.copyStateTo(this)
    }

    private val maintenance =
        timer("baokit-pool", daemon = true, period = credential.maintenanceInterval().inWholeMilliseconds) {
            evictRetired()
            if (isPostgres) credential.ownershipCheck()?.let(::checkOwnership)
        }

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
        orSqlException { credential.oldestGeneration() }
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

    /** Returns true if the pool's sessions start as another PostgreSQL role, which owns what they create. */
    @Throws(SQLException::class)
    public fun hasSwitchedRole(): Boolean =
        connection.use { open -> isPostgres && statement(open).use { it.executeQuery(credential.switchedRoleQuery()).next() } }

    /** Closes the pool and its connections, but not the kept credential. */
    override fun close() {
        maintenance.cancel()
        super.close()
    }

    private fun isUsable(borrowed: Connection): Boolean {
        val connection = borrowed.unwrap(Connection::class.java)
        val state = states.getValue(connection)
        state.borrowed = WeakReference(borrowed)
        orSqlException { credential.probe() }?.let(::probe)
        return when (orSqlException { credential.checkOut(state.login) }) {
            PoolCheckout.USE -> true
            PoolCheckout.CHECK -> check(connection)
            PoolCheckout.CLOSE -> false
        }
    }

    /** Tries the new user. After any failure, the previous one keeps serving. */
    private fun probe(login: PoolLogin) {
        val worker = prober.start(login) {
            try {
                (dataSource as Connector).logIn(login).close()
            } catch (_: SQLException) {
                credential.probeFailed()
            }
        } ?: return
        try {
            worker.join(credential.probeTimeout().inWholeMilliseconds.coerceAtMost(connectionTimeout / 2))
        } catch (_: InterruptedException) {
            Thread.currentThread().interrupt()
        }
    }

    private fun checkOwnership(login: PoolLogin) {
        ownershipChecker.start(login) {
            try {
                (dataSource as Connector).logIn(login).use { connection ->
                    val rows = statement(connection).executeQuery(credential.ownershipQuery())
                    if (rows.next()) credential.recordOwnership(login, rows.getString(1), rows.getLong(2).toULong())
                }
            } catch (_: SQLException) {
                // The check only serves a warning.
            }
        }
    }

    private fun check(connection: Connection): Boolean {
        val works = try {
            if (isPostgres) hasUser(connection) else connection.isValid(validationSeconds())
        } catch (_: SQLException) {
            false
        }
        if (!works) credential.checkFailed()
        return works
    }

    private fun hasUser(connection: Connection): Boolean {
        val hasRow = statement(connection).use { it.execute(credential.checkQuery()) }
        if (!connection.autoCommit) connection.rollback()
        return hasRow
    }

    private fun statement(connection: Connection) = connection.createStatement().apply { queryTimeout = validationSeconds() }

    private fun validationSeconds() = (validationTimeout / 1000).toInt().coerceAtLeast(1)

    private fun evictRetired() {
        val oldest = try {
            translated { credential.oldestGeneration() }.toLong()
        } catch (_: BaokitException) {
            // The next checkout reports it.
            return
        }
        if (evictedBefore.getAndAccumulate(oldest, Math::max) < oldest && !isClosed) hikariPoolMXBean?.softEvictConnections()
    }

    private fun timeout(cause: SQLException?) = SQLTransientConnectionException(
        "$poolName - no valid database credential within ${connectionTimeout}ms: check OpenBao, and the database's replication",
        cause?.sqlState,
        cause,
    )

    private class State(val login: PoolLogin) {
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
            credential.attempts().use { attempts ->
                // Core limits the number of attempts.
                while (true) {
                    val login = orSqlException { credential.login() }
                    try {
                        if (login != null) return logIn(login).also { states[it] = State(login) }
                    } catch (error: SQLException) {
                        if (!credential.isRejectedLogin(error.sqlState, error.message.orEmpty())) throw error
                        rejection = error
                    }
                    login.use { recover(attempts, it, deadline, rejection) }
                }
            }
        }

        override fun getConnection(username: String?, password: String?): Connection =
            throw SQLFeatureNotSupportedException("the kept credential supplies the user: remove the credentials provider")

        fun logIn(login: PoolLogin): Connection =
            database.getConnection(login.username(), login.exposePassword()).also {
                isPostgres = it.metaData?.databaseProductName == "PostgreSQL"
                credential.accept(login)
                // HikariCP evicts all connections or none, so do it before this one joins the pool.
                evictRetired()
            }

        private fun recover(attempts: PoolAttempts, rejected: PoolLogin?, deadline: Long, rejection: SQLException?) {
            try {
                runBlocking { withTimeoutOrNull(deadline - monotonicMillis()) { credential.recover(attempts, rejected) } }
                    ?: throw timeout(rejection)
            } catch (error: BaokitException) {
                // The database's error names the cause, which may not be the credential.
                throw rejection?.apply { addSuppressed(error) } ?: noCredential(error)
            } catch (error: InterruptedException) {
                Thread.currentThread().interrupt()
                throw SQLException("interrupted while waiting for a database credential", error)
            }
        }
    }

    /** Reports a failed query to core. HikariCP doesn't say which connection failed, so it applies to those in use. */
    private inner class CheckOnDenial(val given: SQLExceptionOverride?) : SQLExceptionOverride {
        override fun adjudicate(error: SQLException): SQLExceptionOverride.Override {
            val all = synchronized(states) { states.values.toList() }
            for (state in all.filter { it.borrowed?.get()?.isClosed == false }) {
                if (!state.login.queryFailed(error.sqlState.orEmpty())) break
            }
            return given?.adjudicate(error) ?: SQLExceptionOverride.Override.CONTINUE_EVICT
        }
    }
}

/** Runs one login at a time on its own thread, because JDBC can't limit or cancel a single login. */
private class Worker(private val name: String) {
    private var running: Thread? = null

    /** Starts `task`, or returns null if the last one is still running or no thread is available. Either way, `login` is closed. */
    @Synchronized
    fun start(login: PoolLogin, task: () -> Unit): Thread? {
        if (running?.isAlive == true) {
            login.close()
            return null
        }
        running = try {
            thread(name = name, isDaemon = true) { login.use { task() } }
        } catch (_: OutOfMemoryError) {
            // This is how the JVM reports the thread limit, which must not fail a checkout.
            login.close()
            null
        }
        return running
    }
}

private fun monotonicMillis(): Long = TimeUnit.NANOSECONDS.toMillis(System.nanoTime())

private fun noCredential(error: BaokitException) = SQLException("no valid database credential: ${error.message}", error)

private inline fun <T> orSqlException(crossinline call: () -> T): T = try {
    translated(call)
} catch (error: BaokitException) {
    throw noCredential(error)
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

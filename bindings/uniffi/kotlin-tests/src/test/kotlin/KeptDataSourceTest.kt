// The HikariCP pool on a fake database. tests/pools runs it on PostgreSQL.

import com.zaxxer.hikari.HikariConfig
import kotlinx.coroutines.delay
import kotlinx.coroutines.runBlocking
import org.baokit.Kept
import org.baokit.KeptDataSource
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNotEquals
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.lang.reflect.Proxy
import java.sql.Connection
import java.sql.DatabaseMetaData
import java.sql.Driver
import java.sql.DriverManager
import java.sql.SQLException
import java.sql.Statement
import java.util.Properties
import java.util.concurrent.CopyOnWriteArrayList
import java.util.concurrent.CopyOnWriteArraySet
import java.util.concurrent.CountDownLatch
import java.util.concurrent.TimeUnit
import javax.sql.DataSource

/** A credential that is younger than a second isn't replaced. */
private const val FRESH_MILLIS = 1_100L

private const val FAKE_URL = "jdbc:fake:app"

@Timeout(120)
class KeptDataSourceTest {
    private val revoked = CopyOnWriteArraySet<String>()
    private val logins = CopyOnWriteArrayList<String>()
    private var beforeLogin = {}

    @Test
    fun `only a revoked user is replaced after permission denied`() = withPool { pool, kept ->
        val first = pool.user()
        delay(FRESH_MILLIS)
        assertThrows(SQLException::class.java) { pool.connection.use { it.commit() } }
        assertEquals(first, pool.user())
        assertEquals(listOf(first), logins)
        revoked += first
        assertThrows(SQLException::class.java) { pool.connection.use { it.commit() } }
        assertNotEquals(first, pool.user())
        assertEquals("rejected", kept.current().reason)
    }

    @Test
    fun `connection in use is retired when it returns`() = withPool { pool, kept ->
        val next = pool.connection.use { connection ->
            delay(FRESH_MILLIS)
            kept.refresh().value.exposeField("username").also { assertNotEquals(it, connection.schema) }
        }
        assertEquals(next, pool.user())
    }

    @Test
    fun `previous user serves until the new one can log in`() = withPool { pool, kept ->
        val first = pool.user()
        beforeLogin = { revoked += logins - first }
        delay(FRESH_MILLIS)
        val next = kept.refresh().value.exposeField("username")
        assertEquals(first, pool.user())
        beforeLogin = {}
        revoked.clear()
        delay(FRESH_MILLIS)
        assertEquals(next, pool.user())
    }

    @Test
    fun `login that hangs delays one checkout`() = withPool { pool, kept ->
        val first = pool.user()
        val released = CountDownLatch(1)
        beforeLogin = { released.await(60, TimeUnit.SECONDS) }
        delay(FRESH_MILLIS)
        val next = kept.refresh().value.exposeField("username")
        repeat(3) {
            assertEquals(first, pool.user())
            delay(FRESH_MILLIS)
        }
        assertEquals(listOf(first, next), logins)
        released.countDown()
    }

    @Test
    fun `settings apply until first use`() = withDatabase { client, _ ->
        var properties = Properties()
        val driver = fake<Driver> { method, arguments ->
            if (method == "connect") logIn("any").also { properties = arguments[1] as Properties } else arguments[0] == FAKE_URL
        }
        DriverManager.registerDriver(driver)
        client.keep(ROLE).use { kept ->
            KeptDataSource(HikariConfig().apply { jdbcUrl = FAKE_URL }, kept).use { pool ->
                pool.validate()
                pool.addDataSourceProperty("sslmode", "require")
                pool.user()
                assertEquals("require", properties["sslmode"])
                assertThrows(IllegalStateException::class.java) { pool.addDataSourceProperty("sslmode", "disable") }
            }
        }
        DriverManager.deregisterDriver(driver)
    }

    @Test
    fun `credential that was replaced during a rejected login is not refreshed`() = withPool { pool, kept ->
        revoked += kept.current().value.exposeField("username")
        beforeLogin = {
            beforeLogin = {}
            runBlocking {
                delay(FRESH_MILLIS)
                kept.refresh()
                delay(FRESH_MILLIS)
            }
        }
        pool.user()
        assertEquals(2uL, kept.current().generation)
    }

    @Test
    fun `login error is reported if the refresh fails`() = withPool { pool, kept ->
        revoked += pool.user()
        beforeLogin = { kept.close() }
        val database = (pool as KeptDataSource).dataSource
        assertEquals("28P01", assertThrows(SQLException::class.java) { database.connection }.sqlState)
    }

    @Test
    fun `closed handle and conflicting settings are reported`() = withPool { pool, kept ->
        assertThrows(IllegalArgumentException::class.java) { KeptDataSource(config().apply { password = "static" }, kept) }
        assertThrows(IllegalArgumentException::class.java) { KeptDataSource(HikariConfig(), kept).use { it.connection } }
        assertThrows(IllegalArgumentException::class.java) {
            KeptDataSource(config(), kept).apply { username = "static" }.use { it.connection }
        }
        val withUser = config().apply { jdbcUrl = "jdbc:postgresql://127.0.0.1/app?user=static" }
        assertThrows(IllegalArgumentException::class.java) { KeptDataSource(withUser, kept) }
        kept.close()
        assertEquals("CLIENT_CLOSED", codeOf { throw assertThrows(SQLException::class.java) { pool.connection }.cause!! })
    }

    private fun withPool(body: suspend (DataSource, Kept) -> Unit) = withDatabase { client, _ ->
        client.keep(ROLE).use { kept -> KeptDataSource(config(), kept).use { body(it, kept) } }
    }

    private fun DataSource.user(): String = connection.use { it.schema }

    private fun config() = HikariConfig().apply {
        maximumPoolSize = 1
        dataSource = fake<DataSource> { method, arguments -> if (method == "getConnection") logIn("${arguments[0]}") else 0 }
    }

    /** Returns a connection whose schema is its user, and on which `commit` is denied. */
    private fun logIn(user: String): Connection {
        if (Thread.currentThread().name == "baokit-ownership") throw SQLException("the fake has no catalog")
        logins += user
        beforeLogin()
        if (user in revoked) throw SQLException("password authentication failed", "28P01")
        return fake { method, _ ->
            when (method) {
                "getSchema" -> user
                "getMetaData" -> fake<DatabaseMetaData> { _, _ -> "PostgreSQL" }
                "createStatement" -> statement(user)
                "commit" -> throw SQLException("permission denied", "42501")
                "isValid", "getAutoCommit" -> true
                "isReadOnly", "isClosed" -> false
                else -> 0
            }
        }
    }

    private fun statement(user: String) = fake<Statement> { _, _ ->
        if (user in revoked) throw SQLException("invalid role OID", "42704") else true
    }
}

private inline fun <reified T> fake(crossinline respond: (method: String, arguments: Array<out Any?>) -> Any?): T =
    Proxy.newProxyInstance(ClassLoader.getSystemClassLoader(), arrayOf(T::class.java)) { proxy, method, arguments ->
        when (method.name) {
            "equals" -> proxy === arguments[0]
            "toString" -> "a fake"
            else -> respond(method.name, arguments.orEmpty())
        }
    } as T

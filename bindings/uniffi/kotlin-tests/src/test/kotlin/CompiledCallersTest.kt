// Classes that gained a field or a parameter keep the JVM signatures that compiled callers use.

import org.baokit.BlockingClient
import org.baokit.Change
import org.baokit.Client
import org.baokit.CodeInfo
import org.baokit.KeptValue
import org.baokit.OperationStats
import org.baokit.Results
import org.baokit.SecretValue
import org.baokit.Stats
import org.baokit.Transit
import org.baokit.UncheckedClient
import org.baokit.Wrapped
import org.baokit.ffi.Failure
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import java.lang.reflect.Modifier
import kotlin.time.Duration

/** The declarations of release 9a56cf04. */
object Released {
    data class KeptValue(val value: SecretValue, val generation: ULong, val reason: String)

    data class Failure(
        val code: CodeInfo,
        val subject: String?,
        val node: String?,
        val tries: UInt,
        val serverMessages: org.baokit.ffi.SecretValue,
        val message: String,
    )

    class Client private constructor() {
        fun transit(uri: String, a: ByteArray? = null, b: ByteArray? = null, c: String? = null, d: String? = null): Transit =
            error("unused: $uri $a $b $c $d")
    }
}

/** The declarations of release e79e3c5a. */
object ReleasedE79e3c5a {
    data class Stats(
        val operations: List<OperationStats>,
        val attempts: ULong,
        val failovers: ULong,
        val cacheHits: ULong,
        val tokenTtl: ULong?,
        val credentialTtls: Map<String, ULong>,
    )
}

/** The declarations of release 74c0880d. */
object Released74c0880d {
    data class Failure(
        val code: CodeInfo,
        val subject: String?,
        val node: String?,
        val tries: UInt,
        val serverMessages: org.baokit.ffi.SecretValue,
        val message: String,
        val approval: Wrapped? = null,
    )
}

/** The declarations of release 31710796. */
object Released31710796 {
    class Client private constructor() {
        suspend fun write(uri: String, value: Any?, timeout: Duration? = null): Change = error("unused: $uri $value $timeout")

        suspend fun patch(uri: String, changes: Any?, timeout: Duration? = null): Change = error("unused: $uri $changes $timeout")
    }

    class JavaClient private constructor() {
        fun write(uri: String, value: Any?): Results.Change = error("unused: $uri $value")

        fun patch(uri: String, changes: Any?): Results.Change = error("unused: $uri $changes")
    }
}

class CompiledCallersTest {
    @Test
    fun `released signatures remain`() {
        assertEquals(emptySet<String>(), signatures(Released.KeptValue::class.java) - signatures(KeptValue::class.java))
        assertEquals(emptySet<String>(), signatures(Released.Failure::class.java) - signatures(Failure::class.java))
        assertEquals(emptySet<String>(), signatures(Released.Client::class.java) - signatures(Client::class.java))
        assertEquals(emptySet<String>(), signatures(ReleasedE79e3c5a.Stats::class.java) - signatures(Stats::class.java))
        assertEquals(emptySet<String>(), signatures(Released74c0880d.Failure::class.java) - signatures(Failure::class.java))
        assertEquals(emptySet<String>(), signatures(Released31710796.Client::class.java) - signatures(Client::class.java))
        for (type in listOf(BlockingClient::class.java, UncheckedClient::class.java)) {
            assertEquals(emptySet<String>(), signatures(Released31710796.JavaClient::class.java) - signatures(type))
        }
    }

    private fun signatures(type: Class<*>): Set<String> {
        val members = listOf(*type.declaredConstructors, *type.declaredMethods).filter { Modifier.isPublic(it.modifiers) }
        return members.map { "$it".replace(type.name, "Self").substringBefore(" throws ") }.toSet()
    }
}

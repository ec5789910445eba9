// The calls of an application, from Android's main thread.

import android.os.Build
import com.sun.jna.Platform
import kotlinx.coroutines.MainScope
import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import kotlinx.coroutines.cancel
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.launch
import okhttp3.OkHttpClient
import okhttp3.Protocol
import okhttp3.Response
import okhttp3.ResponseBody.Companion.toResponseBody
import org.baokit.CallerException
import org.baokit.Client
import org.baokit.OkHttpTransport
import org.baokit.PolicyException
import org.baokit.ffi.hasRustTransport
import org.baokit.smoke.smokeTest
import org.junit.Assert.assertEquals
import org.junit.Assert.assertFalse
import org.junit.Assert.assertThrows
import org.junit.Assert.assertTrue
import org.junit.Test
import org.junit.runner.RunWith
import org.robolectric.RobolectricTestRunner
import java.security.KeyPairGenerator
import java.security.spec.ECGenParameterSpec
import java.util.concurrent.CopyOnWriteArrayList
import java.util.concurrent.FutureTask
import java.util.concurrent.TimeUnit
import kotlin.concurrent.thread
import okhttp3.internal.platform.Platform as OkHttpPlatform

@RunWith(RobolectricTestRunner::class)
class AppTest {
    @Test
    fun `JNA, OkHttp and the library are in their Android configurations`() {
        assertEquals(System.getProperty("robolectric.enabledSdks"), "${Build.VERSION.SDK_INT}")
        assertTrue(Platform.isAndroid())
        assertEquals(if (Build.VERSION.SDK_INT < 29) "AndroidPlatform" else "Android10Platform", "${OkHttpPlatform.get()}")
        assertFalse(hasRustTransport())
    }

    @Test
    fun `the shared vectors pass`() = VectorsTest().`every vector gives its result`()

    @Test
    fun `the smoke test passes`() {
        val generator = KeyPairGenerator.getInstance("EC").apply { initialize(ECGenParameterSpec("secp256r1")) }
        onMain { smokeTest(OPENBAO, SECRETS_API, generator.generateKeyPair()) }
    }

    @Test
    fun `concurrent calls resume on the main thread, and requests and token functions never run on it`() {
        val ranOnMain = CopyOnWriteArrayList<Boolean>()
        val http = OkHttpClient.Builder().addInterceptor { chain ->
            ranOnMain += isMainThread()
            chain.proceed(chain.request())
        }
        val client = Client.viaSecretsApi(SECRETS_API, transport = OkHttpTransport(http.build())) {
            ranOnMain += isMainThread()
            "access-token"
        }

        suspend fun writeAndRead(value: String): Pair<String, Boolean> {
            val uri = newUri()
            client.write(uri, value)
            return client.read(uri).use { it.exposeString() } to isMainThread()
        }

        val values = List(20) { "value-$it" }
        val results = client.use { onMain { coroutineScope { values.map { async { writeAndRead(it) } }.awaitAll() } } }
        assertEquals(values.map { it to true }, results)
        assertEquals(setOf(false), ranOnMain.toSet())
    }

    @Test
    fun `cancelling an activity's scope closes the connection`() = SilentServer().use { server ->
        newClient(server.url).use { client ->
            val scope = MainScope()
            val job = scope.launch { client.read(newUri()) }
            runMainLooperUntil { server.asked.count == 0L }
            scope.cancel()
            runMainLooperUntil { job.isCompleted && server.gone.count == 0L }
            assertTrue(job.isCancelled)
        }
    }

    @Test
    fun `an access token that expired during sleep is replaced`() {
        val http = OkHttpClient.Builder().addInterceptor { chain ->
            val request = chain.request()
            if (request.header("Authorization") == "Bearer fresh") return@addInterceptor chain.proceed(request)
            val body = """{"code": "TOKEN_EXPIRED"}""".toResponseBody()
            Response.Builder().request(request).protocol(Protocol.HTTP_1_1).code(401).message("").body(body).build()
        }
        val tokens = listOf("expired", "fresh").iterator()
        Client.viaSecretsApi(SECRETS_API, transport = OkHttpTransport(http.build())) { tokens.next() }.use { client ->
            assertEquals(1uL, onMain { client.write(newUri(), "value") }.newVersion)
        }
        assertFalse(tokens.hasNext())
    }

    @Test
    fun `errors have their class and code`() = newClient().use { client ->
        val missing = failureOf { client.read(newUri()) }
        assertEquals(CallerException::class to "SECRET_NOT_FOUND", missing::class to missing.code)
        assertEquals(PolicyException::class, failureOf { client.read("openbao+kv2://other/api#token") }::class)
    }

    @Test
    fun `an interceptor's exception fails the call instead of crashing the application`() {
        val uncaught = CopyOnWriteArrayList<Throwable>()
        val handler = Thread.getDefaultUncaughtExceptionHandler()
        Thread.setDefaultUncaughtExceptionHandler { _, error -> uncaught += error }
        try {
            newClient(http = OkHttpClient.Builder().addInterceptor { error("a bug") }.build()).use { client ->
                assertEquals("a bug", failureOf { client.read(newUri()) }.cause?.message)
            }
        } finally {
            Thread.setDefaultUncaughtExceptionHandler(handler)
        }
        assertEquals(emptyList<Throwable>(), uncaught)
    }

    @Test
    fun `blocking calls don't need the main looper`() {
        val settings = mapOf("url" to OPENBAO, "token" to "root", "allowed_mounts" to listOf("secret"), "timeout" to 60)
        Client.builder().setAll(settings).buildBlocking().use { client ->
            val uri = newUri()
            assertEquals("SECRET_NOT_FOUND", assertThrows(CallerException::class.java) { client.read(uri) }.code)
            client.write(uri, "old-value")
            assertEquals(2L, client.rotate(uri, "new-value").newVersion)
            assertEquals("new-value", client.unchecked().read(uri).use { it.exposeString() })
        }
    }

    @Test
    fun `interrupting a blocking call closes the connection`() = SilentServer().use { server ->
        val settings = mapOf("url" to server.url, "token" to "root", "allowed_mounts" to listOf("secret"))
        Client.builder().setAll(settings).buildBlocking().use { client ->
            val outcome = FutureTask { runCatching { client.read(newUri()) }.exceptionOrNull() }
            val worker = thread(block = outcome::run)
            runMainLooperUntil { server.asked.count == 0L }
            worker.interrupt()
            assertEquals(InterruptedException::class.java, outcome.get(WAIT_LIMIT.inWholeSeconds, TimeUnit.SECONDS)?.javaClass)
            runMainLooperUntil { server.gone.count == 0L }
        }
    }
}

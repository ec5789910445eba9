// What the Robolectric tests share: clients of the suite's servers, and the main thread's event loop.

import android.os.Looper
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.MainScope
import kotlinx.coroutines.async
import kotlinx.coroutines.runBlocking
import okhttp3.OkHttpClient
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.OkHttpTransport
import org.junit.Assert.assertThrows
import org.robolectric.Shadows.shadowOf
import java.util.UUID
import kotlin.time.Duration.Companion.seconds
import kotlin.time.TimeSource

val WAIT_LIMIT = 60.seconds
val OPENBAO = given("BAOKIT_OPENBAO_URL")
val SECRETS_API = given("BAOKIT_SECRETS_API_URL")

fun newUri(): String = "openbao+kv2://secret/robolectric/${UUID.randomUUID()}#token"

/** Returns a client that uses [http], or the default transport. */
fun newClient(url: String = OPENBAO, http: OkHttpClient? = null): Client =
    Client(url = url, token = "root", allowedMounts = listOf("secret"), transport = http?.let(::OkHttpTransport))

fun isMainThread(): Boolean = Looper.getMainLooper().isCurrentThread

/** Runs [block] on `Dispatchers.Main`, as an activity would. */
fun <T> onMain(block: suspend () -> T): T {
    val result = MainScope().async { block() }
    runMainLooperUntil { result.isCompleted }
    return runBlocking(Dispatchers.Unconfined) { result.await() }
}

/** Robolectric runs each test on the main thread, whose looper handles messages only on request. */
fun runMainLooperUntil(condition: () -> Boolean) {
    val deadline = TimeSource.Monotonic.markNow() + WAIT_LIMIT
    while (!condition()) {
        check(deadline.hasNotPassedNow()) { "the condition is still false after $WAIT_LIMIT" }
        shadowOf(Looper.getMainLooper()).idle()
        Thread.sleep(1)
    }
}

fun failureOf(block: suspend () -> Any): BaokitException = assertThrows(BaokitException::class.java) { onMain(block) }

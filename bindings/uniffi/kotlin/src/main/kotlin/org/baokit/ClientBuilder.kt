// Builds a client from settings by name, so that a new setting needs no change here.

package org.baokit

import kotlinx.coroutines.runInterruptible
import org.baokit.ffi.Value
import org.baokit.ffi.buildClient
import org.baokit.ffi.parseFlag
import java.util.concurrent.Callable
import kotlin.time.Duration

private const val REVOKE_ON_CLOSE = "revoke_on_close"

/**
 * Builds a [Client] or a [BlockingClient]. Created by [Client.builder]. It can build several clients, but isn't thread-safe.
 *
 * The order of the calls doesn't matter, except that a call replaces the value of an earlier one for the same setting.
 *
 * The token, login and JWT functions run on a pool of threads, so they may block. An exception that one throws is the `cause` of
 * the call's error. Setting more than one of them is an error.
 */
public class ClientBuilder internal constructor() {
    private val options = HashMap<String, Value>()
    private var env: Map<String, String> = emptyMap()
    private var transport: Transport? = null
    private var tokenFunction: (suspend () -> String)? = null
    private var loginFunction: (suspend () -> LoginRequest)? = null
    private var jwtFunction: (suspend () -> String)? = null

    /** Reads variables such as `OPENBAO_URL`, which [set] and the functions override. By default, none are read. */
    @JvmOverloads
    public fun fromEnv(env: Map<String, String> = System.getenv()): ClientBuilder = apply {
        this.env = env.entries.associate { (name, value) -> settingText(name) to settingText(value) }
    }

    /**
     * Sets one of the [settingNames], such as `auth_role`. [build] validates the name and the value.
     *
     * @param value a boolean, a number, a Kotlin or Java `Duration`, or a collection or map of strings, depending on the setting.
     *   Every setting also takes a string in the syntax of its variable, such as `true`, `30s` or `a,b`. Null removes the value
     */
    public fun set(name: String, value: Any?): ClientBuilder = apply {
        if (value == null) options.remove(name) else options[settingText(name)] = settingValue(name, value)
    }

    /** Calls [set] for each entry. */
    public fun setAll(settings: Map<String, *>): ClientBuilder = apply { for ((name, value) in settings) set(name, value) }

    /** Sends the requests to OpenBao with [transport]. The default is the Rust transport, or an [OkHttpTransport] on Android. */
    public fun transport(transport: Transport?): ClientBuilder = apply { this.transport = transport }

    /** Gets the token from [function]: on the first operation, and again when the server no longer accepts the token. */
    @JvmSynthetic
    public fun tokenFrom(function: suspend () -> String): ClientBuilder = apply { tokenFunction = function }

    /** Gets the token from a blocking [function]. If no call awaits it, it is interrupted 15 s after its start, or on close. */
    public fun tokenFrom(function: Callable<String>): ClientBuilder = apply { tokenFunction = suspending(function) }

    /** Logs in with the request that [function] returns for each login, which suits any auth method or plugin. */
    @JvmSynthetic
    public fun loginFrom(function: suspend () -> LoginRequest): ClientBuilder = apply { loginFunction = function }

    /** Logs in with the request that a blocking [function] returns for each login. */
    public fun loginFrom(function: Callable<LoginRequest>): ClientBuilder = apply { loginFunction = suspending(function) }

    /** Logs in with the JWT that [function] returns for each login. Needs `auth_role`; `auth_mount` is `jwt` by default. */
    @JvmSynthetic
    public fun jwtFrom(function: suspend () -> String): ClientBuilder = apply { jwtFunction = function }

    /** Logs in with the JWT that a blocking [function] returns for each login. Needs `auth_role`. */
    public fun jwtFrom(function: Callable<String>): ClientBuilder = apply { jwtFunction = suspending(function) }

    /** Creates the client, which logs in on its first call. Fails with `INVALID_SETTING` or `MISSING_SETTING`. */
    @Throws(BaokitException::class)
    public fun build(): Client = translated {
        val revokes = options[REVOKE_ON_CLOSE]?.let { parseFlag(REVOKE_ON_CLOSE, it) } ?: false
        if (revokes && "secrets_api" in options) {
            throw BadValueException("INVALID_SETTING", "$REVOKE_ON_CLOSE doesn't apply to a Secrets API client: remove it")
        }
        val native = withTransport(transport) { nativeTransport ->
            buildClient(
                options - REVOKE_ON_CLOSE,
                env,
                tokenFunction?.let(::tokenSource),
                loginFunction?.let(::loginSource),
                jwtFunction?.let(::tokenSource),
                nativeTransport,
            )
        }
        Client.wrap(native, revokes, transport)
    }

    /** Like [build], for Java. */
    @Throws(BaokitException::class)
    public fun buildBlocking(): BlockingClient = BlockingClient(build())

    /** Describes the settings that a builder accepts. */
    public companion object {
        /** Returns the names that [set] takes. */
        @JvmStatic
        public fun settingNames(): List<String> = org.baokit.ffi.settingNames()
    }
}

private fun <T> suspending(function: Callable<T>): suspend () -> T = { runInterruptible { function.call() } }

internal fun settingValue(name: String, value: Any): Value = when (value) {
    is CharSequence -> Value.Text(settingText(value.toString()))

    is Boolean, is Number, is UInt, is ULong, is Collection<*>, is Array<*>, is Map<*, *> -> toValue(value)

    is Duration -> value.toComponents { seconds, nanos -> Value.Text("$seconds.${nanos.toString().padStart(9, '0')}s") }

    else -> when (val type = value.javaClass.name) {
        // By name, because Android has this class only from API level 26.
        "java.time.Duration" -> settingValue(name, Duration.parseIsoString(value.toString()))

        else -> throw BadValueException("INVALID_SETTING", "$name can't be an object of class $type: pass a string")
    }
}

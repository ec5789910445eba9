// The app's calls to baokit, and its errors in plain words.

import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.joinUri
import java.io.IOException

private const val MOUNT = "openbao+kv2://secret/"
const val EXPIRED = "Your session has expired. Sign in again."
private const val OFFLINE = "Can't reach the server. Check your connection, then try again."

/** A secret or a folder. [name] is as listed: `a%20b` is listed as `a%2520b`. */
class Item(private val name: String, val parent: Item?) {
    val uri: String get() = joinUri(parent?.uri ?: MOUNT, name)
    val isFolder = name.endsWith("/")
    val title = name.removeSuffix("/").replace("%25", "%")
    val path: String = if (parent == null) title else "${parent.path} / $title"

    override fun toString() = title
}

/** One version of a secret. It isn't a data class, whose `toString` would print the values. */
class Snapshot(val version: ULong, val values: Map<String, Any?>)

class Secrets(private val client: Client) {
    /** Lists a folder, with its subfolders first. */
    suspend fun list(folder: Item): List<Item> {
        val items = client.list(folder.uri).names.map { name -> Item(name, folder) }
        return items.sortedBy { !it.isFolder }
    }

    suspend fun read(secret: Item, strong: Boolean = false): Snapshot = client.read(secret.uri, strong = strong).use { read ->
        Snapshot(read.version, (read.expose() as Map<*, *>).mapKeys { "${it.key}" }.toSortedMap())
    }

    /** Returns the current value of one key. It reads the whole secret, because a URI can't name a key such as `a//b`. */
    suspend fun value(secret: Item, key: String): String = when (val value = read(secret).values[key]) {
        null -> error("$key has no value.")
        is Map<*, *>, is List<*> -> error("$key holds nested data, which this app can't show or copy.")
        else -> value.toString()
    }

    /** Returns `null` once [changes] are stored, or the newer version if someone changed the secret after it was [opened]. */
    suspend fun save(secret: Item, opened: Snapshot, changes: Map<String, String>): Snapshot? {
        try {
            client.patch(secret.uri, changes, cas = opened.version)
            return null
        } catch (error: BaokitException) {
            if (error.code != "CAS_CONFLICT") throw error
        }
        // The conflict may be with our own earlier attempt, whose response was lost. A strong read bypasses caches.
        val newest = read(secret, strong = true)
        val isSaved = changes.all { (key, value) -> newest.values[key] == value }
        return if (isSaved) null else newest
    }
}

/** Returns a message for the user. baokit's own messages never contain a secret. */
fun explain(error: Throwable): String = when (error) {
    is SessionExpired -> EXPIRED
    is IOException -> OFFLINE
    is BaokitException -> explainCall(error)
    else -> error.message ?: error.toString()
}

/** The cause of `LOCAL_IO` is what the token function threw. */
private fun explainCall(error: BaokitException): String = when {
    error.code == "LOCAL_IO" -> error.cause?.let(::explain) ?: error.toString()
    error.code == "PERMISSION_DENIED" -> "You don't have permission for this. Ask your administrator for access."
    error.code == "INDETERMINATE" -> "Your change may not have been saved. It is safe to save again."
    error.code == "AUTHENTICATION_FAILED" -> "The server didn't accept your session. Try again, or sign out and in."
    error.code == "MALFORMED_ANSWER" -> "A gateway or a Wi-Fi login page responded. Try again, or sign out and in."
    error.code == "SECRET_DELETED" -> "This secret was deleted."
    error.isNotFound -> "This no longer exists. Reload the folder."
    error.retryable -> OFFLINE
    else -> error.message.orEmpty()
}

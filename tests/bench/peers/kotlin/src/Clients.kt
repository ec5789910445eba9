// The same operations with each JVM client. Those on the JVM's TLS find the CA in its trust store.

import com.google.gson.Gson
import io.github.jopenlibs.vault.Vault
import io.github.jopenlibs.vault.VaultConfig
import okhttp3.ConnectionPool
import okhttp3.OkHttpClient
import okhttp3.Request
import okhttp3.RequestBody.Companion.toRequestBody
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.OkHttpTransport
import org.baokit.Transport
import java.net.http.HttpClient
import java.util.concurrent.TimeUnit

private val url = System.getenv("VAULT_ADDR")
private val vaultToken = System.getenv("VAULT_TOKEN")

interface Peer {
    /** Returns the secret's token. */
    suspend fun read(path: String): String

    /** Returns the new version. */
    suspend fun write(path: String): Long

    suspend fun list(path: String): List<String>
}

interface BatchPeer : Peer {
    /** Returns the secrets' tokens. */
    suspend fun readMany(paths: List<String>): List<String>
}

fun connect(name: String, operation: String): Peer = when (name) {
    "baokit" -> Baokit(baokit(operation))
    "baokit for Java" -> BlockingBaokit(BlockingClient(baokit(operation)))
    "baokit on OkHttp" -> Baokit(baokit(operation, OkHttpTransport(okHttp())))
    "OkHttp" -> ByHand()
    "vault-java-driver" -> JavaDriver(VaultConfig().httpClient(HttpClient.newHttpClient()))
    "vault-java-driver, defaults" -> JavaDriver(VaultConfig())
    "Spring Vault" -> SpringVault()
    else -> error("unknown client $name")
}

private fun okHttp() = OkHttpClient.Builder().connectionPool(ConnectionPool(64, 10, TimeUnit.MINUTES)).build()

private fun baokit(operation: String, transport: Transport? = null) = Client(
    url = url,
    token = vaultToken,
    allowedMounts = listOf("secret"),
    maxConcurrent = if (operation == "queued") 50u else 64u,
    caPath = System.getenv("CA_FILE").takeIf { transport == null },
    transport = transport,
    cacheTtl = 3600.0.takeIf { operation == "cached" },
)

class Baokit(private val client: Client) : BatchPeer {
    private val kv2 = client.kv2("secret")

    override suspend fun read(path: String) = client.read("openbao+kv2://secret/$path#token").use { it.exposeString() }

    override suspend fun write(path: String) = kv2.write(path, mapOf("user" to "app", "token" to path)).version.toLong()

    override suspend fun list(path: String) = client.list("openbao+kv2://secret/$path/").names

    override suspend fun readMany(paths: List<String>) =
        client.readMany(paths.map { "openbao+kv2://secret/$it#token" }).map { result ->
            result.getOrThrow().use { it.exposeString() }
        }
}

/** The calls that Java makes. */
private class BlockingBaokit(private val client: BlockingClient) : BatchPeer {
    private val kv2 = client.kv2("secret")

    override suspend fun read(path: String) = client.read("openbao+kv2://secret/$path#token").use { it.exposeString() }

    override suspend fun write(path: String) = kv2.write(path, mapOf("user" to "app", "token" to path)).version

    override suspend fun list(path: String) = client.list("openbao+kv2://secret/$path/").names

    override suspend fun readMany(paths: List<String>) =
        client.readMany(paths.map { "openbao+kv2://secret/$it#token" }).map { result -> result.get().use { it.exposeString() } }
}

private class ByHand : Peer {
    class Login(val user: String, val token: String)

    class Data(val data: Login, val version: Long, val keys: List<String>)

    class Envelope(val data: Data)

    private val http = okHttp()
    private val gson = Gson()

    private fun send(method: String, path: String, body: String? = null): Data {
        val request = Request.Builder().url("$url/v1/secret/$path").header("X-Vault-Token", vaultToken)
        return http.newCall(request.method(method, body?.toRequestBody()).build()).execute().use {
            check(it.isSuccessful) { "status ${it.code}" }
            gson.fromJson(it.body.string(), Envelope::class.java).data
        }
    }

    override suspend fun read(path: String) = send("GET", "data/$path").data.token

    override suspend fun write(path: String) =
        send("POST", "data/$path", gson.toJson(mapOf("data" to Login("app", path)))).version

    override suspend fun list(path: String) = send("LIST", "metadata/$path").keys
}

/** Unless `config` has an HTTP client, the driver opens a connection per request. */
private class JavaDriver(config: VaultConfig) : Peer {
    private val logical = Vault.create(config.build(), 2).logical()

    override suspend fun read(path: String) = logical.read("secret/$path").data.getValue("token")

    override suspend fun write(path: String) =
        logical.write("secret/$path", mapOf("user" to "app", "token" to path)).data.getValue("version").toLong()

    override suspend fun list(path: String): List<String> = logical.list("secret/$path").listData
}

private class SpringVault : Peer {
    private val kv2 = springVault()

    override suspend fun read(path: String) = kv2.token(path)

    override suspend fun write(path: String) = kv2.put(path, mapOf("user" to "app", "token" to path)).version.version.toLong()

    override suspend fun list(path: String): List<String> = checkNotNull(kv2.list(path))
}

// No `toString` of the library shows a credential. The records are found in the jar, so a new one is checked too.

import kotlinx.coroutines.runBlocking
import org.baokit.ApiRequest
import org.baokit.BlockingClient
import org.baokit.Client
import org.baokit.LoginRequest
import org.baokit.ffi.NoHandle
import org.baokit.ffi.Value
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.Timeout
import java.io.File
import java.lang.reflect.Modifier
import java.lang.reflect.ParameterizedType
import java.lang.reflect.Proxy
import java.lang.reflect.Type
import java.lang.reflect.WildcardType
import java.util.zip.ZipFile
import java.lang.reflect.Array as ReflectedArray
import org.baokit.ffi.Client as NativeClient

private const val CANARY = "canary-5c1e"
private const val URI = "openbao+kv2://secret/app/canary"

/** The fields that a record may print. Add one only if it can never hold a credential or a secret's value. */
private val PRINTABLE = mapOf(
    "AuditDevice" to "description kind",
    "AutopilotConfiguration" to "deadServerLastContactThreshold lastContactThreshold serverStabilizationTime",
    "AutopilotServer" to "address id lastContact nodeStatus status version",
    "AutopilotState" to "leader voters",
    "Certificate" to "caChain certificate privateKeyType serialNumber",
    "CertificateRequest" to "altNames commonName ipSans uriSans",
    "Change" to "created",
    "CodeInfo" to "advice code family",
    "DataKey" to "ciphertext",
    "DpopKey" to "publicKey",
    "EncryptionKey" to "installTime",
    "Entry" to "name",
    "Failure" to "message node subject",
    "HaNode" to "apiAddress clusterAddress hostname lastEcho version",
    "Health" to "clusterId clusterName version",
    "HttpHeader" to "name",
    "HttpRequest" to "method url",
    "InstalledVersion" to "installed previous version",
    "KeptValue" to "reason",
    "Leader" to "activeTime leaderAddress leaderClusterAddress",
    "Lease" to "leaseId",
    "LeaseInfo" to "expireTime id issueTime lastRenewal",
    "Leased" to "leaseId",
    "LoginRequest" to "path",
    "Mount" to "accessor description kind options",
    "Names" to "names",
    "ObservedSpan" to "kind name",
    "ObservedValue.Text" to "value",
    "OperationStats" to "code operation",
    "PathRead" to "path",
    "RaftServer" to "address nodeId",
    "Rekey" to "nonce",
    "Role" to "tokenPolicies",
    "Rotated" to "created operationId",
    "RotationStatus" to "advice key operationId rotatedTime state uri",
    "SealStatus" to "clusterId clusterName kind recoverySealType storageType version",
    "Search" to "uris",
    "SecretDetails" to "createdTime customMetadata",
    "SecretId" to "accessor",
    "SecretIdInfo" to "accessor creationTime expirationTime",
    "SignedInput" to "input signature",
    "SpanOutcome" to "error",
    "StringItem.Success" to "value",
    "Token" to "accessor displayName expireTime path policies",
    "TokenInfo" to "accessor policies",
    "TransitArguments" to "associatedData context hashAlgorithm signatureAlgorithm",
    "UriRead" to "uri",
    "Version" to "createdTime deletionTime",
    "Wrapped" to "accessor creationPath creationTime",
    "WrappingInfo" to "creationPath creationTime",
    "Written" to "createdTime",
).flatMap { (record, fields) -> fields.split(" ").map { "$record.$it" } }.toSet()

/** Builds records with a different marker in each field. A field whose class is among [handles] gets that object. */
private class Samples(private val handles: List<Any>) {
    private val fields = mutableSetOf<String>()

    /** Returns the fields that a sample of [record] prints, including those of nested records. */
    fun printedFields(record: Class<*>): List<String> {
        val printed = "${record(record)}"
        assertFalse(CANARY in printed) { printed }
        // A data class prints a byte array as a list of numbers.
        return fields.filter { marker(it) in printed || marker(it).toByteArray().joinToString() in printed }
    }

    private fun marker(field: String) = "<$field>"

    private fun record(type: Class<*>): Any {
        val members = type.declaredFields.filterNot { Modifier.isStatic(it.modifiers) }
        val constructor = type.getDeclaredConstructor(*members.map { it.type }.toTypedArray()).apply { isAccessible = true }
        val name = type.name.substringAfterLast('.').replace('$', '.')
        return constructor.newInstance(*members.map { sample(it.genericType, "$name.${it.name}") }.toTypedArray())
    }

    private fun sample(type: Type, field: String): Any {
        fields += field
        if (type is WildcardType) return sample(type.upperBounds.single(), field)
        if (type is ParameterizedType) {
            val item = sample(type.actualTypeArguments.last(), field)
            return if (type.rawType == Map::class.java) mapOf("key" to item) else listOf(item)
        }
        return instance(type as Class<*>, field)
    }

    private fun instance(type: Class<*>, field: String): Any {
        val primitive = type.kotlin.javaPrimitiveType
        // Unsigned numbers and durations are inline classes.
        val box = type.methods.find { it.name == "box-impl" }
        val variants = type.declaredClasses.filter { it.superclass == type }
        return when {
            type == String::class.java || type == Any::class.java -> marker(field)
            type == ByteArray::class.java -> marker(field).toByteArray()
            type == Value::class.java -> Value.Text(marker(field))
            primitive != null -> ReflectedArray.get(ReflectedArray.newInstance(primitive, 1), 0)
            box != null -> box.invoke(null, instance(box.parameterTypes.single(), field))
            type.isEnum -> type.enumConstants.first()
            type.isInterface -> Proxy.newProxyInstance(type.classLoader, arrayOf(type)) { _, _, _ -> "a callback" }
            isRecord(type) -> record(type)
            variants.isNotEmpty() -> record(variants.minBy { it.name })
            else -> handles.find(type::isInstance) ?: error("$field: add a sample of ${type.name}")
        }
    }
}

private fun isRecord(type: Class<*>) = type.declaredMethods.any { it.name.startsWith("component1") }

private fun libraryClasses(): List<Class<*>> {
    val path = File(Client::class.java.protectionDomain.codeSource.location.toURI())
    val entries = ZipFile(path).use { jar -> jar.entries().toList().map { it.name } }
    val files = entries.filter { it.startsWith("org/baokit/") && it.endsWith(".class") }
    return files.map { Class.forName(it.removeSuffix(".class").replace('/', '.'), false, Client::class.java.classLoader) }
}

@Timeout(60)
class ToStringTest {
    private data class Leaky(val token: String, val body: ByteArray, val headers: Map<String, List<String>>, val uses: ULong?)

    @Test
    fun `a record that prints its fields is detected`() {
        val printed = Samples(emptyList()).printedFields(Leaky::class.java)
        assertEquals(listOf("token", "body", "headers"), printed.map { it.substringAfterLast('.') })
    }

    @Test
    fun `records print only harmless fields`() = withClient { client, _ ->
        client.write(URI, mapOf("token" to CANARY))
        val native = Client::class.java.getDeclaredField("native").apply { isAccessible = true }.get(client) as NativeClient
        val handles = listOf(
            client.request("GET", "secret/data/app/canary"),
            native.request("GET", "secret/data/app/canary"),
            native.read(URI),
            org.baokit.ffi.SecretUri.parse(URI),
            org.baokit.ffi.SecretPointer.parse("file:db-password"),
            // The dev server has no transit engine.
            org.baokit.ffi.Plaintext(NoHandle),
        )
        val records = libraryClasses().filter(::isRecord)
        assertTrue(records.any { it.simpleName == "SendArguments" }) { "has UniFFI's output changed?" }
        val printed = records.flatMap { Samples(handles).printedFields(it) }.toSortedSet()
        assertEquals(emptySet<String>(), printed - PRINTABLE) { "redact these fields, or add them to PRINTABLE" }
        assertEquals(emptySet<String>(), PRINTABLE - printed) { "remove these fields from PRINTABLE" }
    }

    @Test
    fun `handwritten classes print no credential`() = withServer("dev server") { url ->
        val builder = Client.builder().fromEnv(mapOf("OPENBAO_PASSWORD" to CANARY)).set("url", url).set("token", CANARY)
        val request = ApiRequest("POST", "a").withToken(CANARY).withHeader("X-Vault-Token", CANARY).withBody(mapOf("a" to CANARY))
        val holders = mutableListOf(builder, request, LoginRequest("auth/jwt/login", mapOf("jwt" to CANARY)))
        BlockingClient(Client(url = url, token = CANARY)).use { client ->
            holders.addAll(listOf(client, client.unchecked(), client.kv2("secret"), client.sys(), client.rotation(CANARY)))
        }
        Client(url = url, token = "root", allowedMounts = listOf("secret")).use { client ->
            runBlocking { client.write(URI, mapOf("token" to CANARY)) }
            val blocking = BlockingClient(client)
            blocking.keep(URI).use { kept ->
                holders.addAll(listOf(kept, kept.current(), blocking.readMany(listOf(URI))))
                holders.add(blocking.send(ApiRequest("GET", "secret/data/app/canary")))
                assertEquals(emptyList<String>(), holders.map { "$it" }.filter { CANARY in it })
            }
        }
    }
}

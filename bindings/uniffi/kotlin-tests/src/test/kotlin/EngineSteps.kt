// The vectors' steps for leases, certificates, transit, kept credentials, read_many, watch, rotate_with and rotate_applied.

import com.fasterxml.jackson.databind.JsonNode
import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.firstOrNull
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.CreatingRotationSteps
import org.baokit.Kept
import org.baokit.KeptValue
import org.baokit.Lease
import org.baokit.Leased
import org.baokit.Plaintext
import org.baokit.Rotated
import org.baokit.RotationSteps
import org.baokit.Secret
import org.baokit.SecretValue
import java.util.concurrent.CopyOnWriteArrayList
import kotlin.time.Duration.Companion.seconds

private val EMPTY = emptyMap<String, Any>()

/** Runs the steps of one case, and holds its handles. */
internal class EngineSteps(private val client: Client) {
    private val handles = CopyOnWriteArrayList<Kept>()

    suspend fun call(step: JsonNode): Any? {
        fun uri() = step.text("uri")!!
        fun kept() = handles[step["handle"].asInt()]
        return when (val op = step.text("op")) {
            "read_many" -> items(client.readMany(step.strings("uris")), ::secret)
            "watch" -> mapOf("items" to firstVersions(step.strings("uris")))
            "rotate_with" -> versions(client.rotateWith(uri()))
            "rotate_applied" -> rotateApplied(step)
            "lease" -> leased(client.lease(uri()))
            "renew_lease" -> lease(client.renewLease(uri(), step.text("lease_id")!!, step.duration("increment")))
            "revoke_lease" -> client.revokeLease(uri(), step.text("lease_id")!!).let { EMPTY }
            "issue" -> issue(uri(), step["certificate"])
            "transit" -> transitValue(transit(step))
            "transit_batch" -> items(transitBatch(step), ::transitValue)
            "keep" -> handles.add(keep(uri(), step["certificate"])).let { EMPTY }
            "kept_current" -> keptValue(kept().current())
            "kept_refresh" -> keptValue(kept().refresh())
            "kept_change" -> change(kept(), step.number("generation")!!)
            "kept_close" -> kept().close().let { EMPTY }
            else -> error("the runner does not know $op")
        }
    }

    private suspend fun firstVersions(uris: List<String>) = coroutineScope {
        uris.map { uri -> async { mapOf("version" to client.watch(uri).first().version.toLong()) } }.awaitAll()
    }

    private suspend fun keep(uri: String, names: JsonNode): Kept = with(names) {
        val name = text("common_name") ?: return client.keep(uri)
        client.keep(uri, name, strings("alt_names"), strings("ip_sans"), strings("uri_sans"), duration("ttl"))
    }

    private suspend fun issue(uri: String, names: JsonNode): Map<String, Any?> {
        val issued = with(names) {
            val name = text("common_name")!!
            client.issue(uri, name, strings("alt_names"), strings("ip_sans"), strings("uri_sans"), duration("ttl"))
        }
        return mapOf(
            "certificate" to issued.certificate,
            "ca_chain" to issued.caChain,
            "private_key" to issued.privateKey.expose(),
            "private_key_type" to issued.privateKeyType,
            "serial_number" to issued.serialNumber,
            "expiration" to issued.expiration.toLong(),
        )
    }

    private fun key(step: JsonNode) = with(step["options"]) {
        val uri = step.text("uri")!!
        client.transit(uri, bytes("context"), bytes("associated_data"), text("hash_algorithm"), text("signature_algorithm"))
    }

    private suspend fun transit(step: JsonNode): Any {
        val (bytes, text) = step["item"].bytes("bytes") to step["item"].text("text")
        return when (val action = step.text("action")) {
            "encrypt" -> key(step).encrypt(bytes!!)
            "decrypt" -> key(step).decrypt(text!!)
            "rewrap" -> key(step).rewrap(text!!)
            "sign" -> key(step).sign(bytes!!)
            "verify" -> key(step).verify(bytes!!, text!!)
            else -> error("the runner does not know $action")
        }
    }

    private suspend fun transitBatch(step: JsonNode): List<Result<Any>> {
        val items = List(step["copies"].asInt()) { step["items"] }.flatten()
        val (bytes, texts) = items.mapNotNull { it.bytes("bytes") } to items.mapNotNull { it.text("text") }
        return when (val action = step.text("action")) {
            "encrypt" -> key(step).encryptBatch(bytes)
            "decrypt" -> key(step).decryptBatch(texts)
            "rewrap" -> key(step).rewrapBatch(texts)
            "sign" -> key(step).signBatch(bytes)
            "verify" -> key(step).verifyBatch(bytes.zip(texts))
            else -> error("the runner does not know $action")
        }
    }

    private suspend fun rotateApplied(step: JsonNode): Map<String, Any?> {
        val recorded = RecordedSteps(step.strings("failing"), step["failing_calls"].map { it.asInt() })
        val created = (plain(step["created"]) as Map<*, *>?)?.mapKeys { "${it.key}" }
        val steps = if (created == null) recorded else recorded.creating(created)
        val period = step.duration("if_older_than")
        val rotation = client.rotation(plain(step["value"]), mustExist = step.flag("must_exist"), ifOlderThan = period)
        val outcome = try {
            versions(client.rotateApplied(step.text("uri")!!, rotation, steps))
        } catch (error: BaokitException) {
            described(error)
        }
        return outcome + ("calls" to recorded.calls)
    }
}

/** Returns a boolean field, or null if the step doesn't set it. */
internal fun JsonNode.flag(name: String): Boolean? = get(name)?.takeIf { it.isBoolean }?.booleanValue()

/** Records each step, and fails those in [failing] and [failingCalls] with a message that quotes the new secret. */
internal class RecordedSteps(private val failing: List<String>, private val failingCalls: List<Int> = emptyList()) :
    RotationSteps {
    val calls = CopyOnWriteArrayList<Map<String, Any?>>()

    override suspend fun apply(old: Secret?, new: SecretValue) = record("apply", old, new)

    override suspend fun test(new: SecretValue) = record("test", null, new)

    override suspend fun undo(old: Secret?, new: SecretValue) = record("undo", old, new)

    /** Adds a step `create` that returns [created]. */
    fun creating(created: Map<String, Any?>): RotationSteps = object : CreatingRotationSteps, RotationSteps by this {
        override suspend fun create(old: Secret?, generated: SecretValue) = created.also { record("create", old, generated) }
    }

    private fun record(step: String, old: Secret?, new: SecretValue) {
        calls += mapOf("step" to step, "old" to forJson(old?.expose()), "new" to forJson(new.expose()))
        check(step !in failing && calls.lastIndex !in failingCalls) { "$step failed for ${new.exposeJson()}" }
    }
}

private fun <T> items(results: List<Result<T>>, describe: (T) -> Any) =
    mapOf("items" to results.map { result -> result.fold(describe) { described(it as Exception) } })

private fun transitValue(value: Any) =
    mapOf("value" to if (value is Plaintext) value.expose().map { it.toUByte().toInt() } else value)

private fun versions(rotated: Rotated) =
    mapOf("old_version" to rotated.oldVersion.toLong(), "new_version" to rotated.newVersion.toLong())

private fun lease(lease: Lease) =
    mapOf("lease_id" to lease.leaseId, "lease_duration" to lease.leaseDuration.toLong(), "renewable" to lease.renewable)

private fun leased(leased: Leased) =
    lease(Lease(leased.leaseId, leased.leaseDuration, leased.renewable)) + ("value" to forJson(leased.value.expose()))

private suspend fun change(kept: Kept, generation: ULong) =
    kept.changes.firstOrNull { it.generation >= generation }?.let(::keptValue) ?: mapOf("ended" to true)

private fun keptValue(kept: KeptValue) =
    mapOf("value" to forJson(kept.value.expose()), "generation" to kept.generation.toLong(), "reason" to kept.reason)

private fun JsonNode.strings(name: String) = get(name).map { it.asText() }

private fun JsonNode.duration(name: String) = text(name)?.toDouble()?.seconds

private fun JsonNode.bytes(name: String) = get(name).takeIf { it.isArray }?.map { it.asInt().toByte() }?.toByteArray()

// The Kotlin runner. See ../../README.md.

import com.fasterxml.jackson.annotation.JsonAutoDetect.Visibility
import com.fasterxml.jackson.annotation.PropertyAccessor
import com.fasterxml.jackson.core.json.JsonWriteFeature
import com.fasterxml.jackson.databind.JsonNode
import com.fasterxml.jackson.databind.PropertyNamingStrategies
import com.fasterxml.jackson.databind.json.JsonMapper
import org.baokit.BaokitException
import org.baokit.Client
import org.baokit.KeyPairSigner
import org.baokit.OkHttpTransport
import org.baokit.Secret
import java.io.File
import java.security.KeyFactory
import java.security.KeyPair
import java.security.spec.PKCS8EncodedKeySpec
import java.security.spec.X509EncodedKeySpec

// Serializes fields, because Kotlin mangles the names of ULong getters.
private val json = JsonMapper.builder()
    .visibility(PropertyAccessor.ALL, Visibility.NONE)
    .visibility(PropertyAccessor.FIELD, Visibility.ANY)
    .propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
    .enable(JsonWriteFeature.ESCAPE_NON_ASCII)
    .build()

suspend fun main(arguments: Array<String>) {
    val (route, steps) = arguments
    connect(route).use { client ->
        for (step in json.readTree(File(steps))) {
            val result = try {
                call(client, step)
            } catch (error: BaokitException) {
                mapOf("code" to error.code)
            }
            println(if (result == Unit) "{}" else json.writeValueAsString(result))
        }
    }
}

private fun connect(route: String): Client {
    if (route == "direct") return Client.fromEnv(transport = OkHttpTransport())
    val factory = KeyFactory.getInstance("EC")
    val keys = KeyPair(
        factory.generatePublic(X509EncodedKeySpec(File(System.getenv("PUBLIC_KEY")).readBytes())),
        factory.generatePrivate(PKCS8EncodedKeySpec(File(System.getenv("PRIVATE_KEY")).readBytes())),
    )
    val signer = KeyPairSigner(keys).takeIf { route == "api" }
    return Client.viaSecretsApi(System.getenv("SECRETS_API_URL"), signer, OkHttpTransport()) { System.getenv("ACCESS_TOKEN") }
}

private suspend fun call(client: Client, step: JsonNode): Any {
    val uri = step.at("/args/0").asText()
    val second = step.at("/args/1")
    val overwrite = step.at("/options/overwrite").asBoolean()
    val minVersion = step.at("/options/min_version").numberValue()?.toLong()?.toULong()
    val mustExist = step.at("/options/must_exist").takeIf { it.isBoolean }?.booleanValue()
    fun value() = json.convertValue(second, Any::class.java)
    fun versions() = second.map { it.asLong().toULong() }
    return when (val op = step["op"].asText()) {
        "read" -> client.read(uri, minVersion).use(::fields)
        "write" -> client.write(uri, value())
        "rotate" -> client.rotate(uri, value(), mustExist)
        "patch" -> client.patch(uri, value())
        "delete" -> client.delete(uri)
        "undelete" -> client.undelete(uri, versions())
        "destroy" -> client.destroy(uri, versions())
        "set_owner" -> client.setOwner(uri, second.asText())
        "versions" -> client.versions(uri)
        "metadata" -> client.metadata(uri)
        "list" -> client.list(uri)
        "search" -> client.search(uri, second.asText())
        "copy" -> client.copy(uri, second.asText(), overwrite)
        "move" -> client.move(uri, second.asText(), overwrite)
        else -> error("unknown op $op")
    }
}

private fun fields(secret: Secret) = mapOf(
    "value" to secret.expose(),
    "version" to secret.version.toLong(),
    "created_time" to secret.createdTime,
    "custom_metadata" to secret.customMetadata,
)

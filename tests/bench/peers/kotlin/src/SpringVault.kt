// Spring Vault as its reference sets it up. It picks its HTTP library from the class path.

import org.springframework.vault.authentication.ClientAuthentication
import org.springframework.vault.authentication.TokenAuthentication
import org.springframework.vault.client.VaultClient
import org.springframework.vault.core.VaultTemplate
import org.springframework.vault.core.VaultVersionedKeyValueOperations

fun springVault(
    login: (VaultClient) -> ClientAuthentication = { TokenAuthentication(System.getenv("VAULT_TOKEN")) },
): VaultVersionedKeyValueOperations {
    val client = VaultClient.create("${System.getenv("VAULT_ADDR")}/v1")
    return VaultTemplate(client, login(client)).opsForVersionedKeyValue("secret")
}

fun VaultVersionedKeyValueOperations.token(path: String) = checkNotNull(get(path)).requiredData["token"] as String

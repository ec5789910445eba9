// Logs in with Spring Vault, prints the secrets that the arguments name, and waits for the end of the input.

import org.springframework.vault.authentication.AppRoleAuthentication
import org.springframework.vault.authentication.AppRoleAuthenticationOptions

fun main(paths: Array<String>) {
    val options = AppRoleAuthenticationOptions.builder()
        .roleId(AppRoleAuthenticationOptions.RoleId.provided(System.getenv("OPENBAO_ROLE_ID")))
        .secretId(AppRoleAuthenticationOptions.SecretId.provided(System.getenv("OPENBAO_SECRET_ID")))
        .build()
    val kv2 = springVault { AppRoleAuthentication(options, it) }
    println(paths.joinToString(" ") { kv2.token(it) })
    System.`in`.read()
}

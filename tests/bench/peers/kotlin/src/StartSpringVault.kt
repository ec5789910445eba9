// Prints one secret with Spring Vault.

fun main() = println(springVault().token("32/0"))

// Warns about the JVM's TLS and proxy properties, which the Rust transport doesn't read.

package org.baokit

import java.net.Proxy
import java.net.ProxySelector
import java.net.URI

/** Warns about each property that would apply to one of the client's nodes, unless the client has its own setting for it. */
internal fun warnOfIgnoredJvmSettings(settings: Map<String, Any?>) {
    val nodes = (settings["nodes"] as? List<*>).orEmpty().map { "$it" }
    if (nodes.any { it.startsWith("https://") }) {
        if (settings["ca"] == null && settings["verify_tls"] != false) {
            warnIfSet("javax.net.ssl.trustStore", "set ca_path (OPENBAO_CACERT) to a PEM file with OpenBao's CA")
        }
        if (settings["client_certificate"] == null) {
            val advice = "if OpenBao needs a client certificate, set client_certificate_pem (OPENBAO_CLIENT_CERT) " +
                "and client_key_pem (OPENBAO_CLIENT_KEY)"
            warnIfSet("javax.net.ssl.keyStore", advice)
        }
    }
    if (settings["proxy"] == null) {
        for (property in nodes.mapNotNull(::proxyProperty).distinct()) {
            val advice = "set proxy (OPENBAO_PROXY_ADDR) to an HTTP proxy, add OpenBao's host to http.nonProxyHosts"
            warnIfSet(property, advice)
        }
    }
}

/** Returns the property that makes the JVM use a proxy for [node], if any. */
private fun proxyProperty(node: String): String? {
    val scheme = node.substringBefore("://")
    if (scheme == "unix") return null
    val property = listOf("$scheme.proxyHost", "proxyHost", "socksProxyHost").firstOrNull(::isSet)
        ?: "java.net.useSystemProxies".takeIf { System.getProperty(it).toBoolean() }
        ?: return null
    // The selector applies `http.nonProxyHosts` and exempts loopback. It rejects some valid hosts, such as `open_bao`.
    val isDirect = runCatching { ProxySelector.getDefault().select(URI(node)).all { it.type() == Proxy.Type.DIRECT } }
    return property.takeUnless { isDirect.getOrDefault(false) }
}

private fun isSet(property: String): Boolean = !System.getProperty(property).isNullOrEmpty()

// The message omits the value, which may contain a password.
private fun warnIfSet(property: String, advice: String) {
    if (!isSet(property)) return
    logWarning("$property has no effect, because baokit has its own HTTP stack: $advice, or pass an OkHttpTransport")
}

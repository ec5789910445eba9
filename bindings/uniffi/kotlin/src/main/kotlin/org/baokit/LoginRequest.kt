// The result of a login function.

package org.baokit

import org.baokit.ffi.LoginRequest as NativeLoginRequest

/**
 * A login's request, which a [login function][ClientBuilder.loginFrom] returns. Printing it doesn't show the body.
 *
 * @property path the endpoint, below `auth/`, such as `auth/gcp/login`
 * @param body the JSON object to send, with values as in [Client.write]
 */
public class LoginRequest(public val path: String, private val body: Map<String, *>) {
    internal fun toNative(): NativeLoginRequest = NativeLoginRequest(settingText(path), toValue(body))

    /** Returns a description with the path, but not the body. */
    override fun toString(): String = "LoginRequest($path, [redacted])"
}

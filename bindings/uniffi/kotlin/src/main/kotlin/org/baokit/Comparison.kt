// Equality of secrets, which never depends on their values.

package org.baokit

import java.util.concurrent.atomic.AtomicBoolean

private val hasWarned = AtomicBoolean()

/** Compares by identity. Warns once per process if the objects differ, because their values may be equal anyway. */
internal fun isSameSecret(secret: Any, other: Any?): Boolean {
    if (other != null && other !== secret && !hasWarned.getAndSet(true)) {
        logWarning("secrets are compared by identity, not by value: compare the result of expose()")
    }
    return other === secret
}

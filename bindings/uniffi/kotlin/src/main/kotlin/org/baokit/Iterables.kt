// Iterables that aren't lists. A tree's node iterates over its children only, without their keys or its own value.

package org.baokit

import java.lang.reflect.ParameterizedType

/** Returns the content of a Jackson node, or the items of a list-like [iterable]. Rejects the nodes of other trees. */
internal fun contentOf(iterable: Iterable<*>): Any? {
    val type: Class<*> = iterable.javaClass
    // By name, because Jackson isn't a dependency. The suffix matches versions 2 and 3, and shaded copies.
    val jsonNode = generateSequence(type) { it.superclass }.find { it.name.endsWith(".jackson.databind.JsonNode") }
    return when {
        jsonNode != null -> jacksonContent(iterable, jsonNode)
        iteratesOverOwnType(type) -> throw unsupportedClass(iterable)
        else -> iterable.toList()
    }
}

/** Returns the error for a [value] that has no JSON form. It names only the class. */
internal fun unsupportedClass(value: Any): BadValueException = BadValueException(
    "INVALID_VALUE",
    "JSON can't hold an object of class ${value.javaClass.name}: pass a String, Boolean, Long, Double, List or Map",
)

/** Returns a node's scalar, or a list or map of its children. `baokit.pro` keeps the methods that this calls. */
private fun jacksonContent(node: Iterable<*>, jsonNode: Class<*>): Any? {
    fun call(method: String): Any? = jsonNode.getMethod(method).invoke(node)

    val isJackson3 = jsonNode.name.endsWith("tools.jackson.databind.JsonNode")
    return when (call("getNodeType").toString()) {
        "NULL" -> null

        "BOOLEAN" -> call("booleanValue")

        "NUMBER" -> call("numberValue")

        "STRING" -> call(if (isJackson3) "stringValue" else "textValue")

        "ARRAY" -> node.toList()

        "OBJECT" -> {
            val entries = if (isJackson3) (call("properties") as Iterable<*>).iterator() else call("fields") as Iterator<*>
            entries.asSequence().associate { (it as Map.Entry<*, *>).toPair() }
        }

        "MISSING" -> throw BadValueException("INVALID_VALUE", "the value is Jackson's MissingNode: check the key's name")

        else -> throw unsupportedClass(node)
    }
}

/** Checks whether [type] or a supertype is declared like `Path`, which is an `Iterable<Path>`. */
private fun iteratesOverOwnType(type: Class<*>): Boolean {
    val declared = type.genericInterfaces.filterIsInstance<ParameterizedType>().find { it.rawType == Iterable::class.java }
    val item = declared?.actualTypeArguments?.singleOrNull()
    val itemClass = if (item is ParameterizedType) item.rawType else item
    return itemClass == type || listOfNotNull(type.superclass, *type.interfaces).any(::iteratesOverOwnType)
}

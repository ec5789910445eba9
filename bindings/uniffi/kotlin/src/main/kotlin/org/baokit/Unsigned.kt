// Converts Java's signed arguments, and rejects those that would wrap around.

package org.baokit

internal fun unsigned(number: Long, code: String): ULong =
    if (number >= 0) number.toULong() else throw BadValueException(code, "the number must not be negative")

internal fun unsignedInt(number: Long): UInt = atMost(UInt.MAX_VALUE.toLong(), number).toUInt()

internal fun unsignedByte(number: Int): UByte = atMost(UByte.MAX_VALUE.toLong(), number.toLong()).toUByte()

private fun atMost(limit: Long, number: Long): Long =
    if (number in 0..limit) number else throw BadValueException("INVALID_VALUE", "the number must be between 0 and $limit")

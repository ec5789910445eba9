// Finds numbers that a `Value` would round, such as a long `Decimal`. `JSONDecoder` rounds them without an error, so
// this reads the JSON text.

import Foundation

/// Returns `true` if a number in `json` has more digits than a 64-bit integer or a `Double` keeps.
func hasInexactNumber(_ json: Data) throws -> Bool {
    let tokens = withoutStrings(json).split { "[]{}:, \n".utf8.contains($0) }
    return try tokens.contains { try isInexactNumber(String(decoding: $0, as: UTF8.self)) }
}

private func withoutStrings(_ json: Data) -> [UInt8] {
    var kept: [UInt8] = []
    var isInString = false
    var isEscaped = false
    for byte in json {
        if isEscaped {
            isEscaped = false
        } else if byte == UInt8(ascii: "\\") {
            isEscaped = true
        } else if byte == UInt8(ascii: "\"") {
            isInString.toggle()
        } else if !isInString {
            kept.append(byte)
        }
    }
    return kept
}

private func isInexactNumber(_ token: String) throws -> Bool {
    guard Int64(token) == nil, UInt64(token) == nil, let nearest = Double(token) else { return false }
    let digits = significantDigits(token)
    if digits == significantDigits(nearest.description) { return false }
    // Older versions of Foundation encode the `Double` 0.1 as 0.10000000000000001.
    let encoded = try JSONEncoder().encode(nearest)
    return digits != significantDigits(String(decoding: encoded, as: UTF8.self))
}

/// Returns `125` for `-0.01250e3`.
private func significantDigits(_ number: String) -> String {
    let mantissa = number.lowercased().prefix { $0 != "e" }
    return String(mantissa).filter(\.isNumber).trimmingCharacters(in: CharacterSet(charactersIn: "0"))
}

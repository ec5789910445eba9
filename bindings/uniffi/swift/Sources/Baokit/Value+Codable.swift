// Converts between values and the application's types. Foundation's errors can quote a value, so these name only its
// position.

import BaokitGenerated
import Foundation

private struct InexactNumber: Error {}

extension Value: Codable {
    /// Encodes `value`. Fails with `INVALID_VALUE`, also if a number would be rounded.
    public init(encoding value: some Encodable, using encoder: JSONEncoder = JSONEncoder()) throws {
        do {
            let json = try encoder.encode(value)
            if try hasInexactNumber(json) { throw InexactNumber() }
            self = try JSONDecoder().decode(Value.self, from: json)
        } catch is InexactNumber {
            let reason = "a number has more digits than OpenBao's 64-bit floats keep; write it as a string"
            throw BaokitError.Caller(failure: invalidValue(reason: reason))
        } catch EncodingError.invalidValue(_, let context) {
            let reason = "the value\(position(context.codingPath)) can't be encoded as JSON"
            throw BaokitError.Caller(failure: invalidValue(reason: reason))
        } catch {
            throw BaokitError.Caller(failure: invalidValue(reason: "encoding the value threw \(type(of: error))"))
        }
    }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if container.decodeNil() {
            self = .null
        } else if let value = try? container.decode(String.self) {
            self = .text(value: value)
        } else if let value = try? container.decode(Bool.self) {
            self = .flag(value: value)
        } else if let value = try? container.decode(Int64.self) {
            self = .integer(value: value)
        } else if let value = try? container.decode(UInt64.self) {
            self = .unsigned(value: value)
        } else if let value = try? container.decode(Double.self) {
            self = .number(value: value)
        } else if (try? decoder.unkeyedContainer()) != nil {
            self = .array(items: try container.decode([Value].self))
        } else {
            self = .object(entries: try container.decode([String: Value].self))
        }
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .flag(let value): try container.encode(value)
        case .integer(let value): try container.encode(value)
        case .unsigned(let value): try container.encode(value)
        case .number(let value): try container.encode(value)
        case .text(let value): try container.encode(value)
        case .array(let items): try container.encode(items)
        case .object(let entries): try container.encode(entries)
        }
    }
}

extension Secret {
    /// Decodes the value. Fails with `WRONG_TYPE`.
    public func expose<T: Decodable>(as type: T.Type, using decoder: JSONDecoder = JSONDecoder()) throws -> T {
        try decode(type, from: Data(exposeJson().utf8), using: decoder)
    }
}

extension SecretValue {
    /// Decodes the value. Fails with `WRONG_TYPE`.
    public func expose<T: Decodable>(as type: T.Type, using decoder: JSONDecoder = JSONDecoder()) throws -> T {
        try decode(type, from: Data(exposeJson().utf8), using: decoder)
    }
}

extension ApiResponse {
    /// Decodes the JSON body. Fails with `WRONG_TYPE`.
    public func expose<T: Decodable>(as type: T.Type, using decoder: JSONDecoder = JSONDecoder()) throws -> T {
        try decode(type, from: exposeBytes(), using: decoder)
    }
}

private func decode<T: Decodable>(_ type: T.Type, from json: Data, using decoder: JSONDecoder) throws -> T {
    do {
        return try decoder.decode(type, from: json)
    } catch {
        let (path, problem): ([any CodingKey], String) =
            switch error as? DecodingError {
            case .typeMismatch(let expected, let context), .valueNotFound(let expected, let context):
                (context.codingPath, "\(expected) is expected")
            case .keyNotFound(let key, let context): (context.codingPath, "the key '\(key.stringValue)' is missing")
            case .dataCorrupted(let context): (context.codingPath, "\(type) rejects it")
            default: ([], "\(type) rejects it")
            }
        throw BaokitError.Caller(failure: wrongType(reason: "the value\(position(path)) does not fit: \(problem)"))
    }
}

/// Returns a phrase such as ` at '/hosts/0'`, or an empty string for the whole value.
private func position(_ path: [any CodingKey]) -> String {
    path.isEmpty ? "" : " at '/\(path.map { $0.intValue.map(String.init) ?? $0.stringValue }.joined(separator: "/"))'"
}

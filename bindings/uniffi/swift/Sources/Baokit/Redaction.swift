// Keeps secrets, tokens and custom metadata out of `dump`, `Mirror` and the debugger's `po`. The generated descriptions
// already omit them, and classes such as `Secret` only hold a handle to Rust's memory.

import BaokitGenerated

extension Value: CustomReflectable {
    public var customMirror: Mirror { Mirror(self, children: []) }
}

extension MetadataChange: CustomReflectable {
    public var customMirror: Mirror { Mirror(self, children: []) }
}

extension Versions: CustomReflectable {
    public var customMirror: Mirror {
        Mirror(self, children: ["currentVersion": currentVersion, "versions": versions])
    }
}

extension Metadata: CustomReflectable {
    public var customMirror: Mirror {
        Mirror(self, children: ["currentVersion": currentVersion, "versions": versions])
    }
}

// An `http` device's options may hold a credential. This type has no generated description, so `print` uses the mirror.
extension AuditDevice: CustomReflectable {
    public var customMirror: Mirror {
        Mirror(self, children: ["kind": kind, "description": description], displayStyle: .struct)
    }
}

extension HttpHeader: CustomReflectable {
    public var customMirror: Mirror { Mirror(self, children: ["name": name]) }
}

extension HttpRequest: CustomReflectable {
    public var customMirror: Mirror { Mirror(self, children: ["method": method, "url": url, "headers": headers]) }
}

extension HttpResponse: CustomReflectable {
    public var customMirror: Mirror { Mirror(self, children: ["status": status, "headers": headers]) }
}

extension Secret: CustomStringConvertible {
    public var description: String { "Secret(version: \(version()), [redacted])" }
}

extension SecretValue: CustomStringConvertible {
    public var description: String {
        // A subclass is a test double, which has no handle to pass to Rust.
        let content = type(of: self) == SecretValue.self ? placeholder() : "[redacted]"
        return "SecretValue(\(content))"
    }
}

extension Plaintext: CustomStringConvertible {
    public var description: String { "Plaintext([redacted])" }
}

extension ApiResponse: CustomStringConvertible {
    public var description: String { "ApiResponse(status: \(status()), [redacted])" }
}

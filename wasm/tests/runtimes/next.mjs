// Resolves the references in .env.secrets, and then starts Next. docs/guide/node.md quotes it.

import { resolveReferences } from "baokit";

process.loadEnvFile(".env.secrets"); // Omit it if the variables are already set
await resolveReferences(process.env);
await import("next/dist/bin/next");

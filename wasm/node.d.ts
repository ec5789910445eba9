// The Node modules that the `baokit` command imports, declared here so that the package needs no @types/node.

declare module "node:buffer";
declare module "node:child_process";
declare module "node:events";
declare module "node:http";
declare module "node:process";

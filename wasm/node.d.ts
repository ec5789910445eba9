// What the `baokit` command and Node's entry point use of Node, declared here so that the package needs no @types/node.

declare module "node:buffer";
declare module "node:child_process";
declare module "node:events";
declare module "node:fs";
declare module "node:http";
declare module "node:process";

declare const __dirname: string;
declare const module: { filename?: string };

import { headers } from "next/headers";
import { visit } from "../../visitors.mjs";

const currentVisitor = async () => (await headers()).get("visitor");

export const dynamic = "force-dynamic";
export const GET = async (request) => new Response(await visit(await import("baokit"), currentVisitor, request.headers.get("echo")));

import { headers } from "next/headers";
import { visit } from "../../edge-visitors.mjs";

const currentVisitor = async () => (await headers()).get("visitor");

export const runtime = "edge";
export const GET = async () => new Response(await visit(currentVisitor));

import { Client } from "bundled-baokit";

export const dynamic = "force-dynamic";
export const GET = () => new Response(typeof Client);

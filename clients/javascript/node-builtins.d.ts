// What the client uses of Node. With @types/node, the type check would also accept Node's globals in the code that
// browsers load.

declare module "node:crypto" {
  export class X509Certificate {
    constructor(pem: string);
  }
}

declare module "node:fs" {
  export function readFileSync(path: string): Uint8Array;
}

declare module "node:http" {
  export interface IncomingMessage extends AsyncIterable<Uint8Array> {
    statusCode: number;
    headers: Record<string, string>;
    destroyed: boolean;
    errored: Error | null;
    on(event: "data", listener: (piece: Uint8Array) => void): void;
    on(event: "end" | "error", listener: (value: unknown) => void): void;
    destroy(): void;
  }

  export class Agent {
    constructor(options: { ca?: string; proxyEnv?: unknown; keepAlive: boolean; timeout: number });
    options?: { proxyEnv?: unknown };
    createConnection(options: object, callback: unknown): unknown;
    maxFreeSockets: number;
    freeSockets: Record<string, { destroy(): void }[]>;
  }

  export const globalAgent: Agent;

  interface ClientRequest {
    socket: { connecting: boolean } | null;
    on(event: "response" | "error", listener: (value: unknown) => void): void;
    end(body: unknown): void;
  }

  export function request(url: string, options: RequestInit & { agent: Agent; maxHeaderSize: number }): ClientRequest;
}

declare module "node:path" {
  export function resolve(...parts: string[]): string;
}

declare module "node:url" {
  export function fileURLToPath(url: URL): string;
}

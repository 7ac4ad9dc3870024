// Requests to the node that served the console.

/** The URL of the client port, without a trailing slash. It includes the path prefix of a reverse proxy. */
export const endpoint = new URL("..", location.href).href.slice(0, -1);

/** The bearer token. It is never stored, so reloading the page logs the user out. */
let token = "";

export const setToken = (value: string) => (token = value);

export const authorization = (): Record<string, string> => (token ? { Authorization: `Bearer ${token}` } : {});

/** A failed request. Its status is 0 if there was no response. */
export class APIError extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The errorCode of the v2 keys API, or the gRPC status code. */
    readonly code?: number,
  ) {
    super(message);
  }

  /** Whether the caller lacks a permission. The v2 API also uses status 403 for other errors, which have three-digit codes. */
  get denied() {
    return this.status === 401 || (this.status === 403 && (this.code ?? 0) < 100);
  }

  /** Converts an error response in the format of any of the APIs. */
  static from(status: number, body: string): APIError {
    try {
      const { message, error, cause, errorCode, code } = JSON.parse(body);
      const text = (message ?? error.message ?? error).replace(/^(etcdserver|auth): /, "");
      return new APIError(status, errorCode === 300 ? cause : cause ? `${text}: ${cause}` : text, errorCode ?? code);
    } catch {
      return new APIError(status, body.trim().slice(0, 500) || `the request failed with status ${status}`);
    }
  }
}

export const noResponse = () => new APIError(0, "the node did not respond");

interface Options {
  json?: unknown;
  form?: string;
  /** Cancels the request. Without a signal, a request times out after 15 seconds. */
  signal?: AbortSignal;
}

/** Sends a request, and throws an APIError unless it succeeds. */
export async function send(method: string, path: string, { json, form, signal }: Options = {}): Promise<Response> {
  const headers = { ...authorization(), "Content-Type": form === undefined ? "application/json" : "application/x-www-form-urlencoded" };
  const init = { method, headers, body: form ?? JSON.stringify(json), signal: signal ?? AbortSignal.timeout(15_000) };
  const response = await fetch(endpoint + path, { ...init, cache: "no-store" }).catch(() => Promise.reject(noResponse()));
  if (!response.ok) throw APIError.from(response.status, await response.text());
  return response;
}

/** Like send, but returns the decoded JSON body. */
export async function request<T = unknown>(method: string, path: string, options?: Options): Promise<T> {
  const response = await send(method, path, options);
  const body = await response.text().catch(() => Promise.reject(noResponse()));
  return body ? JSON.parse(body) : (undefined as T);
}

/** Calls a method of the v3 JSON gateway. */
export const callV3 = <T = unknown>(path: string, json: unknown = {}, signal?: AbortSignal) => request<T>("POST", `/v3${path}`, { json, signal });

/** Returns the chunks of a response as they arrive. */
export async function* chunksOf(response: Response) {
  const reader = response.body!.getReader();
  for (;;) {
    const { value } = await reader.read().catch(() => Promise.reject(noResponse()));
    if (!value) return;
    yield value;
  }
}

/** Returns the objects of a stream that has one JSON object per line. */
export async function* objectsOf<T>(response: Response): AsyncGenerator<T> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunksOf(response)) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop()!;
    for (const line of lines) yield JSON.parse(line);
  }
}

/** Offers data to the user as a file. */
export function download(name: string, parts: BlobPart[]) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

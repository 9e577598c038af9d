/** The property by which a response of this package's own fetch offers the pieces of its body, without a web stream. */
export const PIECES = Symbol("pieces");

// A body up to this length has no progress worth reporting, and a reader of its stream would slow a lone call down.
const SHORT_BYTES = 1 << 10;

const decoder = new TextDecoder();

/**
 * Reads a body as `json()` does, but reports each piece that arrives.
 * @param {Response & {[PIECES]?: () => AsyncIterable<Uint8Array>}} response
 * @param {AbortSignal} signal
 * @param {(bytes: number) => void} onPiece
 */
export async function readJson(response, signal, onPiece) {
  const length = Number(response.headers?.get("Content-Length"));
  if (length > 0 && length <= SHORT_BYTES) {
    const json = await response.json();
    onPiece(length);
    return json;
  }
  const source = response[PIECES]?.() ?? (response.body?.getReader && piecesOf(response.body, signal));
  // A program's own fetch may have no stream.
  if (!source) return response.json();
  const pieces = [];
  for await (const piece of source) {
    pieces.push(piece);
    onPiece(piece.length);
  }
  return JSON.parse(decoder.decode(joined(pieces)));
}

/**
 * @param {ReadableStream<Uint8Array>} body
 * @param {AbortSignal} signal
 */
async function* piecesOf(body, signal) {
  const reader = body.getReader();
  // After a garbage collection, Node's fetch may no longer pass an abort on to the body, which would stay open.
  signal.addEventListener("abort", () => reader.cancel().catch(() => {}));
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) yield piece.value;
}

/** @param {Uint8Array[]} pieces */
function joined(pieces) {
  if (pieces.length === 1) return pieces[0];
  const whole = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
  let start = 0;
  for (const piece of pieces) {
    whole.set(piece, start);
    start += piece.length;
  }
  return whole;
}

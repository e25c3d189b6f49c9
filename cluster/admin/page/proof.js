// Over plain HTTP, any program of the machine can take the node's port while the node is stopped.
// So the node first has to prove that it knows the token, and listens where it did at the sign-in.

const storageKey = "clade-address";
const validMs = 1000; // less than a node needs to stop

/** @param {ArrayBuffer | Uint8Array} bytes */
const hex = (bytes) => Array.from(new Uint8Array(bytes), (b) => b.toString(16).padStart(2, "0")).join("");
/** @param {string} text */
const utf8 = (text) => new TextEncoder().encode(text);

/** @param {string} why */
const refused = (why) => Object.assign(new Error(why), { status: 401 });

/**
 * provenAddress returns the address at which the node that knows a token listens.
 * @param {string} token
 */
async function provenAddress(token) {
  const hash = await crypto.subtle.digest("SHA-256", utf8(token));
  const id = hex(await crypto.subtle.digest("SHA-256", hash)).slice(0, 16);
  const nonce = crypto.randomUUID();
  const response = await fetch(`/v1/proof/page?token=${id}&nonce=${nonce}`, {
    cache: "no-store",
    signal: AbortSignal.timeout(10_000),
  }).catch(() => {});
  if (!response || response.status >= 500) throw new Error("The node did not answer, or has no quorum.");
  const answer = await response.json().catch(() => {});
  const key = await crypto.subtle.importKey("raw", hash, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  const expected = await crypto.subtle.sign("HMAC", key, utf8(`clade web UI ${answer?.address} ${nonce}`));
  if (answer?.proof === hex(expected)) return answer.address;
  throw refused("The token is unknown or was revoked, or another program has taken the node's port");
}

/**
 * trustNode remembers where the node listens. Call it before a new token is used.
 * @param {string} token
 */
export async function trustNode(token) {
  if (location.protocol === "http:") sessionStorage.setItem(storageKey, await provenAddress(token));
  last = { atMs: -Infinity };
}

/** @type {{atMs: number, address?: Promise<string>}} the requests of one moment share a proof */
let last = { atMs: -Infinity };

/**
 * checkNode fails unless the token may be sent.
 * @param {string} token
 */
export async function checkNode(token) {
  const trusted = sessionStorage.getItem(storageKey);
  if (!trusted) return;
  if (Math.abs(Date.now() - last.atMs) > validMs) last = { atMs: Date.now(), address: provenAddress(token) };
  const address = await last.address;
  if (address !== trusted) throw refused(`The node's web UI has moved to ${address}`);
}

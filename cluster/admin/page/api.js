// Requests to the node that served this page. The token stays in this browser tab.

const storageKey = "clade-token";
let role = ""; // that the node granted the last request

export const token = () => sessionStorage.getItem(storageKey);
/** @param {string} t */
export const setToken = (t) => (t ? sessionStorage.setItem(storageKey, t) : sessionStorage.removeItem(storageKey));
export const isAdmin = () => role === "admin" && Boolean(token());

/**
 * path builds the path of a resource, so that a name is always exactly one segment.
 * @param {...(string | number)} segments
 */
export const path = (...segments) => `/v1/${segments.map(encodeURIComponent).join("/")}`;

/**
 * request returns the decoded answer. An error carries the HTTP status and the API's error code,
 * if the node answered. Query parameters that are false or undefined are left out.
 * @param {string} method
 * @param {string} to
 * @param {{body?: object, query?: Record<string, string | number | boolean>}} options
 */
export async function request(method, to, options = {}) {
  const { body, query = {} } = options;
  /** @type {Record<string, string>} */
  const headers = method === "GET" ? {} : { "Content-Type": "application/json" };
  if (token()) headers.Authorization = `Bearer ${token()}`;
  const given = Object.entries(query).filter(([, v]) => v !== false && v !== undefined);
  const search = String(new URLSearchParams(given.map(([name, v]) => [name, String(v)])));
  const failed = (/** @type {string} */ why) =>
    new Error(method === "GET" || query.dry_run ? why : `${why} The change may or may not have been made.`);
  const response = await fetch(search ? `${to}?${search}` : to, {
    method,
    headers,
    body: body && JSON.stringify(body),
    cache: "no-store",
    signal: AbortSignal.timeout(method === "GET" ? 10_000 : 120_000),
  }).catch(() => {
    throw failed("The node did not answer.");
  });
  const answer = response.status === 204 ? {} : await response.json().catch(() => {}); // truncated, or not JSON
  if (!response.ok) {
    const message = answer?.err || `${response.status} ${response.statusText}`;
    throw Object.assign(new Error(message), { status: response.status, code: answer?.code });
  }
  if (!answer) throw failed("The node's answer was incomplete.");
  role = response.headers.get("Clade-Role") ?? role;
  return answer;
}

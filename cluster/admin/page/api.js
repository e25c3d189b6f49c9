// Requests to the node that served this page. The token stays in this browser tab.
import { checkNode } from "./proof.js";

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
 * The digests of the dry runs that the open dialog has shown, by the path of their change. The node
 * refuses a change whose effect is no longer the one in its digest.
 * @type {Map<string, string>}
 */
const plans = new Map();
/** @type {Promise<Status> | null} shared by the dry runs of one preview, which may cover hundreds of volumes */
let previewStatus = null;

export function forgetPlans() {
  plans.clear();
  previewStatus = null;
}

/**
 * request returns the decoded answer. An error carries the HTTP status and the API's error code,
 * if the node answered. Query parameters that are false or undefined are left out.
 * @param {string} method
 * @param {string} to
 * @param {{body?: object, query?: Record<string, string | number | boolean>}} options
 */
export async function request(method, to, options = {}) {
  const { body, query = {} } = options;
  if (method !== "GET") await checkUnchanged(method, to, Boolean(query.dry_run));
  /** @type {Record<string, string>} */
  const headers = method === "GET" ? {} : { "Content-Type": "application/json" };
  if (token()) {
    await checkNode(token());
    headers.Authorization = `Bearer ${token()}`;
  }
  const change = to.replace(/(\/growth)?\/dry-run$/, "");
  if (method !== "GET" && plans.has(change)) headers["Clade-Confirm"] = plans.get(change);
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
  if (response.headers.has("Clade-Plan")) plans.set(change, response.headers.get("Clade-Plan"));
  if (!response.ok) {
    const message = answer?.err || `${response.status} ${response.statusText}`;
    throw Object.assign(new Error(message), { status: response.status, code: answer?.code, loss: answer?.loss });
  }
  if (!answer) throw failed("The node's answer was incomplete.");
  role = response.headers.get("Clade-Role") ?? role;
  return answer;
}

/** @type {Volume[]} */
let drawn = [];
/** @type {Volume[]} as the user saw them when the dialog opened */
let seen = [];

/** @param {Status} status */
export const noteDrawn = (status) => (drawn = status.volumes ?? []);
export function noteDialog() {
  seen = drawn;
  forgetPlans();
}

/**
 * latestStatus returns a status that includes every committed change.
 * @param {Record<string, string>} query
 * @returns {Promise<Status>}
 */
async function latestStatus(query) {
  await request("GET", "/v1/sync").catch((e) => {
    if (e.status !== 409) throw e; // a node that refuses the barrier refuses the change too
  });
  return request("GET", "/v1/status", { query });
}

/**
 * checkUnchanged refuses to change a volume that the user has chosen by an outdated name, or to delete
 * one with outdated labels. The page may have been drawn from a node that lagged behind its cluster.
 * @param {string} method
 * @param {string} to
 * @param {boolean} dry
 */
async function checkUnchanged(method, to, dry) {
  const id = Number(to.match(/^\/v1\/volumes\/id%3A(\d+)/)?.[1]);
  const was = seen.find((v) => v.id === id);
  if (!was) return;
  const status = await (dry ? (previewStatus ??= latestStatus({})) : latestStatus({ volume: `id:${id}` }));
  const now = status.volumes?.find((v) => v.id === id) ?? was; // the change itself reports a deletion
  if (now.trash && !was.trash) return; // likewise
  const advice = "Close this dialog, and choose again.";
  if (now.name !== was.name) throw new Error(`Volume ${was.name} has been renamed to ${now.name}. ${advice}`);
  if (method === "DELETE" && JSON.stringify(now.labels) !== JSON.stringify(was.labels)) {
    throw new Error(`The labels of volume ${was.name} have changed. ${advice}`);
  }
}

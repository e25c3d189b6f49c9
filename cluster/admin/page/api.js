// Requests to the node that served this page. The token stays in this browser tab.

const storageKey = "clade-token";
let role = ""; // that the node granted the last request

export const token = () => sessionStorage.getItem(storageKey);
export const setToken = (t) => (t ? sessionStorage.setItem(storageKey, t) : sessionStorage.removeItem(storageKey));
export const isAdmin = () => role === "admin" && Boolean(token());

// path builds the path of a resource, so that a name is always exactly one segment.
export const path = (...segments) => `/v1/${segments.map(encodeURIComponent).join("/")}`;

// request returns the decoded answer. An error carries the HTTP status and the API's error code,
// if the node answered. Query parameters that are false or undefined are left out.
export async function request(method, to, { body, query = {} } = {}) {
  const headers = method === "GET" ? {} : { "Content-Type": "application/json" };
  if (token()) headers.Authorization = `Bearer ${token()}`;
  const search = String(new URLSearchParams(Object.entries(query).filter(([, v]) => v !== false && v !== undefined)));
  let response;
  try {
    response = await fetch(search ? `${to}?${search}` : to, {
      method, headers, body: body && JSON.stringify(body), cache: "no-store",
      signal: AbortSignal.timeout(method === "GET" ? 10_000 : 120_000),
    });
  } catch {
    throw new Error(`The node did not answer.${method === "GET" ? "" : " The change may or may not have been made."}`);
  }
  const answer = await response.json().catch(() => undefined); // 204, or the error page of a proxy
  if (!response.ok) {
    const message = answer?.err || `${response.status} ${response.statusText}`;
    throw Object.assign(new Error(message), { status: response.status, code: answer?.code });
  }
  role = response.headers.get("Clade-Role") ?? role;
  return answer ?? {};
}

// The dialog through which every change is made. Its controls are the only source of its values:
// what it shows, the command that it prints and the request that it sends are all read from them.
import { forgetPlans, noteDialog } from "./api.js";
import { $, el, refresh, update } from "./dom.js";
import { advice } from "./problems.js";
import { command, inLocalTime } from "./widgets.js";

/**
 * initial gives a menu the value that it will show. A present value that is not among the choices
 * becomes one, because the menu would otherwise replace it silently.
 * @param {Field} f
 * @returns {Field}
 */
function initial(f) {
  if (!f.options) return f;
  const value = String(f.value ?? f.options[0] ?? "");
  return { ...f, value, options: !value || f.options.includes(value) ? f.options : [value, ...f.options] };
}

/**
 * explain words an error of the node for a dialog: it names fields instead of their flags.
 * @param {string} message
 * @param {Field[]} fields
 */
function explain(message, fields) {
  /** @param {string} flag */
  const named = (flag) => {
    const f = fields.find((x) => `--${x.flag ?? x.name.replaceAll("_", "-")}` === flag);
    return f ? `“${f.label}”` : `the command line's ${flag}`;
  };
  return advice(inLocalTime(message.replace(/: invalid(?=$|;)/g, ""))).map((part) =>
    typeof part === "string" ? part.replace(/(?<=^|\s)--[a-z][a-z-]*/g, named) : part,
  );
}

/**
 * openDialog asks for the details of a change, and makes it.
 * @param {DialogSpec} spec
 */
export function openDialog(spec) {
  const dialog = /** @type {HTMLDialogElement} */ ($("dialog"));
  const fields = (spec.fields ?? []).map(initial);
  const hasNoChoice = fields.some((f) => f.options?.length === 0);
  const state = { busy: false, error: "", plan: /** @type {api.Result} */ (null), planFor: "", offerForce: false };
  const guarded = { values: "", loss: "" }; // the last loss that spec.guard or a refusal has named
  const loss = () => (guarded.values === JSON.stringify(values()) ? guarded.loss : "");
  const form = el("form", { onsubmit: submit, oninput: edited });
  /** @param {string} name */
  const control = (name) => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));
  /** @param {Field} f */
  const read = (f) => {
    const input = control(f.name);
    if (f.type === "checkbox") return input?.checked ?? Boolean(f.value);
    const text = input?.value ?? String(f.value ?? "");
    if (text === f.value || f.type === "password") return text; // spaces may belong to it
    return f.complete?.(text.trim()) ?? text.trim();
  };
  const forceField = { name: "force", type: "checkbox", label: spec.force };
  const values = () => Object.fromEntries([...fields, forceField].map((f) => [f.name, read(f)]));
  const needsPlan = () => Boolean(spec.dryRun) && state.planFor !== JSON.stringify(values());
  const confirmed = () => spec.confirm === undefined || control("confirm")?.value.trim() === spec.confirm.trim();

  function draw() {
    const plan = needsPlan() ? null : state.plan;
    const error = explain(state.error, spec.force ? [...fields, forceField] : fields);
    update(
      form,
      el("h2", { id: "dialog-title" }, spec.title),
      el("p", { id: "dialog-text" }, typeof spec.text === "function" ? spec.text(plan) : spec.text),
      el("div", { id: "dialog-fields" }, fields.map(field), state.offerForce && field(forceField)),
      el(
        "div",
        { id: "dialog-plan", hidden: !plan },
        el("h3", {}, "Dry run"),
        el(
          "ul",
          {},
          plan?.loss && el("li", { class: "warning" }, inLocalTime(plan.loss)),
          plan?.warnings?.map((text) => el("li", { class: "warning" }, inLocalTime(text))), // first: a long list scrolls
          plan?.effects?.map((text) => el("li", {}, inLocalTime(text))),
        ),
      ),
      el(
        "div",
        { id: "dialog-confirm" },
        spec.confirm !== undefined &&
          !needsPlan() &&
          field({ name: "confirm", label: ["Type ", el("code", {}, spec.confirm), " to confirm"] }),
      ),
      el("p", { id: "dialog-loss", class: "warn", role: "alert", hidden: !loss() }, loss()),
      el("p", { id: "dialog-error", class: "error", role: "alert", hidden: !state.error }, error),
      el("p", { class: "quiet cli", hidden: !spec.cli }, "Command line: ", spec.cli && command(spec.cli(values()))),
      el(
        "div",
        { class: "buttons" },
        el("button", { type: "button", class: "plain", onclick: () => dialog.close() }, "Cancel"),
        el(
          "button",
          {
            id: "dialog-go",
            type: "submit",
            class: Boolean(loss() || plan?.loss || (spec.confirm !== undefined && !needsPlan())) && "danger",
            onclick: ignoreDoubleClick,
            disabled: state.busy || hasNoChoice || (!needsPlan() && !confirmed()),
          },
          needsPlan() ? "Dry run" : loss() ? `${spec.verb} anyway` : spec.verb,
        ),
      ),
    );
  }

  /** @param {(values: Values) => Promise<void>} work */
  async function attempt(work) {
    Object.assign(state, { busy: true, error: "" });
    draw();
    const sent = values();
    try {
      await work(sent);
    } catch (e) {
      if (e.loss) Object.assign(guarded, { values: JSON.stringify(sent), loss: e.loss });
      else state.error = e.message;
      state.offerForce ||= Boolean(spec.force) && /\s--force\b/.test(e.message); // the node names it if it helps
      if (e.code === "changed") [state.planFor, guarded.values] = ["", ""]; // the new effect has to be confirmed
    }
    state.busy = false;
    draw();
    if (spec.confirm !== undefined) control("confirm")?.focus();
  }

  const plan = () =>
    attempt(async (v) => {
      forgetPlans();
      state.planFor = "";
      state.plan = await spec.run(v, true);
      state.planFor = JSON.stringify(v);
    });

  /**
   * The second half of a double click must not confirm a loss that the first half has revealed.
   * @param {MouseEvent} e
   */
  function ignoreDoubleClick(e) {
    if (e.detail > 1 && loss()) e.preventDefault();
  }

  /** @param {Event} e */
  function edited(e) {
    if (e.target === control("force") && needsPlan() && !state.busy) plan();
    else draw();
  }

  /** @param {Event} e */
  function submit(e) {
    e.preventDefault();
    if (state.busy || hasNoChoice) return;
    if (needsPlan()) plan();
    else if (confirmed()) {
      attempt(async (v) => {
        if (!spec.dryRun && !loss()) forgetPlans();
        if (spec.guard && !loss()) {
          Object.assign(guarded, { values: JSON.stringify(v), loss: (await spec.guard(v)) ?? "" });
          if (guarded.loss || !form.isConnected || !dialog.open) return;
        }
        const outcome = await spec.run(v, false);
        if (form.isConnected) dialog.close(); // otherwise another dialog has taken its place
        toast(typeof outcome === "string" ? outcome : `${spec.title}: done`);
        refresh();
      });
    }
  }

  noteDialog();
  draw();
  draw(); // with the values as the controls have taken them
  dialog.replaceChildren(form);
  dialog.showModal();
  if (spec.dryRun && !fields.length) plan();
}

/**
 * showSecret shows a token or a key.
 * @param {string} title
 * @param {string} instruction
 * @param {string} secret
 * @param {boolean} stored whether the cluster can show it again
 */
export function showSecret(title, instruction, secret, stored = false) {
  const caution = stored ? "Keep this secret." : "Keep this secret. It is not shown again.";
  const dialog = /** @type {HTMLDialogElement} */ ($("dialog"));
  dialog.replaceChildren(
    el("h2", { id: "dialog-title" }, title),
    el("p", { id: "dialog-text" }, `${caution} ${instruction} `, command(secret)),
    el(
      "div",
      { class: "buttons" },
      el("button", { id: "dialog-go", type: "button", onclick: () => dialog.close() }, "Done"),
    ),
  );
  dialog.showModal();
}

/** @param {Field} field */
function controlOf({ name, value, optional, type = "text", options, suggestions, placeholder, min, max, step }) {
  const common = { name, required: !optional, autocomplete: "off", spellcheck: "false", placeholder };
  if (type === "checkbox") return el("input", { name, type, checked: Boolean(value) });
  if (type === "lines") return el("textarea", { ...common, rows: 5 }, String(value ?? ""));
  if (options) {
    const choices = options.map((o) => el("option", { value: o, selected: o === value }, o));
    return el("select", { name }, choices);
  }
  const list = suggestions && `dialog-${name}`;
  const choices = suggestions?.map((o) => el("option", { value: o }));
  return [el("input", { ...common, type, value, min, max, step, list }), list && el("datalist", { id: list }, choices)];
}

/** @param {Field} f */
const field = (f) =>
  el(
    "label",
    { class: f.type ?? "text", "data-key": f.name },
    el("span", {}, f.label),
    controlOf(f),
    f.hint && el("small", { class: "quiet" }, f.hint),
  );

let toastTimer = 0;

/** @param {string} text */
function toast(text) {
  Object.assign($("toast"), { textContent: text, hidden: false });
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => {
    $("toast").hidden = true;
  }, 8000);
}

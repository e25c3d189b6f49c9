// The dialog through which every change is made.
import { noteDialog } from "./api.js";
import { $, el, refresh, update } from "./dom.js";
import { command } from "./widgets.js";

// The errors that an operator can override with force.
const forceable = ["in_use", "open_to_all"];

/**
 * openDialog asks for the details of a change, and makes it.
 * @param {DialogSpec} spec
 */
export function openDialog(spec) {
  const dialog = /** @type {HTMLDialogElement} */ ($("dialog"));
  const fields = spec.fields ?? [];
  const state = { busy: false, error: "", plan: /** @type {api.Result} */ (null), planFor: "", offerForce: false };
  const guarded = { values: "", loss: "" }; // the last answer of spec.guard
  const loss = () => (guarded.values === JSON.stringify(values()) ? guarded.loss : "");
  const form = el("form", { onsubmit: submit, oninput: edited });
  /** @param {string} name */
  const control = (name) => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));
  /** @param {Field} f */
  const read = (f) => {
    const input = control(f.name);
    return f.type === "checkbox" ? Boolean(input?.checked) : (input?.value ?? String(f.value ?? "")).trim();
  };
  const forceField = { name: "force", type: "checkbox", label: spec.force };
  const values = () => Object.fromEntries([...fields, forceField].map((f) => [f.name, read(f)]));
  const needsPlan = () => Boolean(spec.dryRun) && state.planFor !== JSON.stringify(values());
  const confirmed = () => spec.confirm === undefined || control("confirm")?.value.trim() === spec.confirm.trim();

  function draw() {
    const plan = needsPlan() ? null : state.plan;
    update(
      form,
      el("h2", { id: "dialog-title" }, spec.title),
      el("p", { id: "dialog-text" }, spec.text),
      el("div", { id: "dialog-fields" }, fields.map(field), state.offerForce && field(forceField)),
      el(
        "div",
        { id: "dialog-plan", hidden: !plan },
        el("h3", {}, "Dry run"),
        el(
          "ul",
          {},
          plan?.loss && el("li", { class: "warning" }, plan.loss),
          plan?.warnings?.map((text) => el("li", { class: "warning" }, text)), // first: a long list scrolls
          plan?.effects?.map((text) => el("li", {}, text)),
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
      el("p", { id: "dialog-error", class: "error", role: "alert", hidden: !state.error }, state.error),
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
            disabled: state.busy || (!needsPlan() && !confirmed()),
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
    try {
      await work(values());
    } catch (e) {
      state.error = e.message;
      state.offerForce ||= Boolean(spec.force) && forceable.includes(e.code);
    }
    state.busy = false;
    draw();
    if (spec.confirm !== undefined) control("confirm")?.focus();
  }

  const plan = () =>
    attempt(async (v) => {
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
    if (state.busy) return;
    if (needsPlan()) plan();
    else if (confirmed()) {
      attempt(async (v) => {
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
function field({ name, label, value, hint, optional, type = "text", options, ...attributes }) {
  const input = options
    ? el(
        "select",
        { name },
        options.map((o) => el("option", { value: o }, o)),
      )
    : el("input", {
        name,
        type,
        value,
        required: !optional && type !== "checkbox",
        autocomplete: "off",
        spellcheck: "false",
        ...attributes,
      });
  return el(
    "label",
    { class: type, "data-key": name },
    el("span", {}, label),
    input,
    hint && el("small", { class: "quiet" }, hint),
  );
}

let toastTimer = 0;

/** @param {string} text */
function toast(text) {
  Object.assign($("toast"), { textContent: text, hidden: false });
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => {
    $("toast").hidden = true;
  }, 8000);
}

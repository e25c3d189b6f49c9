// The dialog through which every change is made.
import { $, el, refresh, update } from "./dom.js";
import { command } from "./widgets.js";

// The errors that an operator can override with force.
const forceable = ["in_use", "open_to_all"];

// openDialog asks for the details of a change, and makes it.
//
//   title, text, verb  what the dialog says
//   fields             [{name, label, value, hint, optional, type, options}]; values maps their names to the input
//   cli(values)        the equivalent command line
//   run(values, dry)   sends the request; may return a message to show afterwards
//   dryRun             run(values, true) must succeed first; its effects and warnings are shown
//   confirm            the name that has to be typed, because the change destroys data
//   force              label of a checkbox (values.force) that appears after an error that it can override
export function openDialog(spec) {
  const dialog = $("dialog");
  const fields = spec.fields ?? [];
  const state = { busy: false, error: "", plan: null, planFor: "", offerForce: false };
  const form = el("form", { onsubmit: submit, oninput: edited });
  const read = (f) => {
    const input = form.elements[f.name];
    return f.type === "checkbox" ? Boolean(input?.checked) : (input?.value ?? String(f.value ?? "")).trim();
  };
  const forceField = { name: "force", type: "checkbox", label: spec.force };
  const values = () => Object.fromEntries([...fields, forceField].map((f) => [f.name, read(f)]));
  const needsPlan = () => Boolean(spec.dryRun) && state.planFor !== JSON.stringify(values());
  const confirmed = () => spec.confirm === undefined || form.elements.confirm?.value.trim() === spec.confirm.trim();

  function draw() {
    const plan = needsPlan() ? null : state.plan;
    update(form,
      el("h2", { id: "dialog-title" }, spec.title),
      el("p", { id: "dialog-text" }, spec.text),
      el("div", { id: "dialog-fields" }, fields.map(field), state.offerForce && field(forceField)),
      el("div", { id: "dialog-plan", hidden: !plan }, el("h3", {}, "Dry run"), el("ul", {},
        plan?.effects?.map((text) => el("li", {}, text)),
        plan?.warnings?.map((text) => el("li", { class: "warning" }, text)))),
      el("div", { id: "dialog-confirm" }, spec.confirm !== undefined && !needsPlan() &&
        field({ name: "confirm", label: ["Type ", el("code", {}, spec.confirm), " to confirm"] })),
      el("p", { id: "dialog-error", class: "error", role: "alert", hidden: !state.error }, state.error),
      el("p", { class: "quiet cli", hidden: !spec.cli }, "Command line: ", spec.cli && command(spec.cli(values()))),
      el("div", { class: "buttons" },
        el("button", { type: "button", class: "plain", onclick: () => dialog.close() }, "Cancel"),
        el("button", {
          id: "dialog-go", type: "submit", class: spec.confirm !== undefined && !needsPlan() && "danger",
          disabled: state.busy || !needsPlan() && !confirmed(),
        }, needsPlan() ? "Dry run" : spec.verb)));
  }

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
    if (spec.confirm !== undefined) form.elements.confirm?.focus();
  }

  const plan = () => attempt(async (v) => {
    state.plan = await spec.run(v, true);
    state.planFor = JSON.stringify(v);
  });

  function edited(e) {
    if (e.target.name === "force" && needsPlan() && !state.busy) plan();
    else draw();
  }

  function submit(e) {
    e.preventDefault();
    if (state.busy) return;
    if (needsPlan()) plan();
    else if (confirmed()) {
      attempt(async (v) => {
        const outcome = await spec.run(v, false);
        if (form.isConnected) dialog.close(); // otherwise another dialog has taken its place
        toast(typeof outcome === "string" ? outcome : `${spec.title}: done`);
        refresh();
      });
    }
  }

  draw();
  dialog.replaceChildren(form);
  dialog.showModal();
  if (spec.dryRun && !fields.length) plan();
}

function field({ name, label, value, hint, optional, type = "text", options, ...attributes }) {
  const input = options
    ? el("select", { name }, options.map((o) => el("option", { value: o.value ?? o }, o.label ?? o)))
    : el("input", {
      name, type, value, required: !optional && type !== "checkbox", autocomplete: "off", spellcheck: "false", ...attributes,
    });
  return el("label", { class: type, "data-key": name }, el("span", {}, label), input, hint && el("small", { class: "quiet" }, hint));
}

let toastTimer = 0;

function toast(text) {
  Object.assign($("toast"), { textContent: text, hidden: false });
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => { $("toast").hidden = true; }, 8000);
}

// Changes of the whole cluster that the advice of a problem can name.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { clade } from "./format.js";

export const addShelf = () =>
  openDialog({
    title: "Add a shelf",
    verb: "Add shelf",
    text: "The cluster looks for an AoE shelf number that is free on the SAN. That takes 30 seconds.",
    cli: () => clade("shelf", "add"),
    run: async () => `Shelf ${(await request("POST", path("shelves"), { body: {} })).shelf} is being added`,
  });

export const closeByDefault = () =>
  openDialog({
    title: "Close new volumes by default",
    verb: "Save",
    text: "Only attached hosts can then use a new volume. Existing volumes are not affected.",
    cli: () => clade("volume", "default-access", "nobody"),
    run: () => request("PATCH", path("settings"), { body: { default_access: "nobody" } }),
  });

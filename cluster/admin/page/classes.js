// Disk classes: the inputs that choose one, and the changes of a disk's or a volume's class.
import { path, request } from "./api.js";
import { openDialog } from "./dialog.js";
import { clade } from "./format.js";

/** @param {Status} s */
const classNames = (s) => [...new Set(s.disks.map((d) => d.class).filter(Boolean))].toSorted();

/**
 * classesMatter reports whether there are several classes, or an operator has named the only one.
 * @param {Status} s
 */
export const classesMatter = (s) =>
  classNames(s).length > 1 || classNames(s).some((name) => name !== "ssd" && name !== "hdd");

/** No class can have this name. */
const automatic = "(automatic)";

/**
 * classFields asks for the class of a new volume, if there is a choice.
 * @param {Status} s
 * @returns {Field[]}
 */
export const classFields = (s) =>
  classesMatter(s)
    ? [{ name: "class", label: "Disk class", options: [automatic, ...classNames(s), "any"], value: automatic }]
    : [];

/** @param {Values} i @returns {string | undefined} */
export const classOf = (i) => (i.class && i.class !== automatic ? i.class : undefined);

/** @param {Values} i */
export const classFlags = (i) => (classOf(i) ? ["--class", i.class] : []);

/** @param {Status} s @param {Disk} d */
export const setDiskClass = (s, d) =>
  openDialog({
    title: `Change the class of disk ${d.id}`,
    verb: "Change class",
    text: "No data is moved. Automatic rebalancing is suspended until you turn it on again or add a disk.",
    fields: [
      {
        name: "class",
        label: "Disk class",
        value: d.class,
        hint: `In use: ${classNames(s).join(", ")}. Another name defines a new class.`,
      },
    ],
    cli: (i) => clade("disk", "set", d.id, "--class", i.class || "CLASS"),
    run: (i) => request("PATCH", path("disks", d.uuid), { body: { class: i.class } }),
  });

/** @param {Status} s @param {Volume} v */
export function migrateToClass(s, v) {
  const options = [...classNames(s), "any"];
  openDialog({
    title: `Change the class of ${v.name}`,
    verb: "Migrate",
    dryRun: true,
    text: "The volume migrates to the disks of the class, and stays online. With any, no data is moved.",
    fields: [{ name: "class", label: "Disk class", options, value: options.includes(v.class) ? v.class : options[0] }],
    cli: (i) => clade("volume", "migrate", v.address, "--class", i.class),
    run: (i, dry) =>
      request("PUT", path("volumes", `id:${v.id}`, "migration"), { body: { class: i.class }, query: { dry_run: dry } }),
  });
}

// Buttons for the commands that the advice of a problem names.
import * as alerts from "./alerts.js";
import { resume as resumeRepository } from "./backup_settings.js";
import { acknowledge } from "./backups.js";
import { migrateToClass, setDiskClass } from "./classes.js";
import { flatten } from "./clones.js";
import * as disk from "./disks.js";
import * as group from "./groups.js";
import * as node from "./nodes.js";
import { remove as removePeer, resume as resumePeer } from "./peers.js";
import { changeDomain, setRack } from "./racks.js";
import * as replication from "./replication.js";
import { clear as clearReservation } from "./reservation.js";
import { addShelf, closeByDefault } from "./settings.js";
import { revoke } from "./tokens.js";
import { purge } from "./trash.js";
import * as volume from "./volume_actions.js";
import { action } from "./widgets.js";

/**
 * remedyOf returns the label and the dialog for a command, if the web UI can do the same.
 * @param {Status} s
 * @param {string} line a command, without the word clade
 * @returns {[string, () => void] | undefined}
 */
function remedyOf(s, line) {
  const [noun, verb, name] = line.replace(" --purge", "").split(" ");
  const has = (/** @type {string} */ flag) => line.includes(` --${flag}`);
  const d = noun === "disk" && s.disks.find((x) => String(x.id) === name);
  const v = ["volume", "snapshot"].includes(noun) && s.volumes.find((x) => [x.address, x.name].includes(name));
  const g = s.groups?.find((x) => x.name === (line.match(/ --group (\S+)/)?.[1] ?? (noun === "group" && name)));
  const linked =
    noun === "replication" && s.volumes.find((x) => x.replication && (g ? x.group === g.name : x.address === name));
  const n = s.nodes.find((x) => line.split(" ").includes(x.name));
  const peer = s.peers?.find((x) => x.name === name);
  const series = noun === "backup" && s.volumes.flatMap((x) => x.backups ?? []).find((x) => x.id === name);
  /** @type {Record<string, false | [string, () => void]>} */
  const remedies = {
    "disk add": ["Add disk", () => disk.add(s)],
    "disk replace": d && [`Replace disk ${d.id}`, () => disk.replace(s, d)],
    "disk evacuate":
      d &&
      (has("undo") ? [`Keep disk ${d.id}`, () => disk.keep(d)] : [`Evacuate disk ${d.id}`, () => disk.evacuate(d)]),
    "disk remove": d && [`Remove disk ${d.id}`, () => disk.remove(d)],
    "disk dismiss": d && [`Dismiss the errors of disk ${d.id}`, () => disk.dismiss(s, d)],
    "disk set": d && [`Change the class of disk ${d.id}`, () => setDiskClass(s, d)],
    "node invite": !has("secret-file") && ["Add node", node.invite],
    "node retire": n && !has("undo") && [`Retire ${n.name}`, () => node.retire(n)],
    "node remove": n && [`Remove ${n.name}`, () => node.remove(n)],
    "node set": n && has("rack") && [`Set the rack of ${n.name}`, () => setRack(s, n)],
    drain: n?.draining && has("undo") && !has("rack") && [`Undrain ${n.name}`, () => node.undrain(n)],
    "volume scrub": v && [`Scrub ${v.name}`, () => volume.scrub(v)],
    "volume flatten": v && !has("cancel") && [`Flatten ${v.name}`, () => flatten(v)],
    "volume attach": v && !has("everybody") && [`Attach ${v.name}`, () => volume.attach(s, v)],
    "volume grow": v && [`Grow ${v.name}`, () => volume.grow(v)],
    "volume limit": v && [`Limit ${v.name}`, () => volume.limit(v)],
    "volume strict": v && [`Strict mode of ${v.name}`, () => volume.toggleStrict(v)],
    "volume domain": v && [`Failure domain of ${v.name}`, () => changeDomain(v)],
    "volume delete": v && v.trash && [`Purge ${v.trash.name}`, () => purge(v)],
    "volume migrate":
      v &&
      (has("class")
        ? [`Change the class of ${v.name}`, () => migrateToClass(s, v)]
        : has("layout") && [`Change the layout of ${v.name}`, () => volume.changeLayout(v)]),
    "snapshot schedule": v && [`Schedule snapshots of ${v.name}`, () => volume.schedule(v)],
    "volume clear-reservation": v && [`Clear the reservation of ${v.name}`, () => clearReservation(v)],
    "volume default-access": name === "nobody" && ["Close new volumes", closeByDefault],
    "group snapshot": g && [`Take a snapshot of ${g.name}`, () => group.snapshot(g)],
    "group schedule": g && [`Schedule snapshots of ${g.name}`, () => group.schedule(g)],
    "shelf add": !name && ["Add a shelf", addShelf],
    "alert set": has("webhook") && ["Set webhook", alerts.setWebhook],
    "alert test": ["Test alerts", alerts.test],
    "alert mute": name === "off" && ["Unmute", alerts.unmute],
    "token revoke": name && [`Revoke token ${name}`, () => revoke({ name })],
    "replication sync": linked && ["Sync now", () => replication.sync(linked)],
    "replication set": linked && ["Replication settings", () => replication.settings(linked)],
    "replication stop": linked && ["Stop replication", () => replication.stop(linked)],
    "replication resync": linked && ["Resync", () => replication.resync(linked)],
    "replication promote": linked &&
      !has("schedule") &&
      !has("at") && ["Promote", () => replication.promote(linked, has("force"))],
    "peer remove": peer && [`Remove ${peer.name}`, () => removePeer(peer)],
    "peer resume": peer && [`Resume ${peer.name}`, () => resumePeer(peer)],
    "backup acknowledge": series && ["Acknowledge", () => acknowledge(series)],
    "backup repository": name === "resume" && ["Resume backups", () => resumeRepository({ name: line.split(" ")[3] })],
  };
  return remedies[noun === "drain" ? noun : `${noun} ${verb}`] || undefined;
}

/**
 * remedyButtons has a button for each command in some advice that the web UI has a dialog for.
 * @param {Status} s
 * @param {string} advice
 */
export function remedyButtons(s, advice) {
  const lines = [...advice.matchAll(/\bclade ((?:[^;,()]*?))(?=[;,()]|\. |\.?$| clade )/g)].map((m) => m[1].trim());
  const remedies = new Map(lines.map((line) => remedyOf(s, line)).filter(Boolean));
  return [...remedies].map(([label, open]) => action(label, open));
}

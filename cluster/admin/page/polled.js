// Data that the status lacks, fetched again with each new status.
import { redraw } from "./dom.js";

/**
 * polled returns a function that has the latest answer, or the reason why there is none.
 * @template Answer
 * @param {() => Promise<Answer>} ask
 */
export function polled(ask) {
  /** @type {{status?: Status, answer?: Answer, error?: string}} */
  const last = {};
  /** @param {Status} s */
  return (s) => {
    if (last.status !== s) {
      last.status = s;
      ask()
        .then(
          (answer) => Object.assign(last, { answer, error: undefined }),
          (e) => Object.assign(last, { answer: undefined, error: e.message }),
        )
        .then(redraw);
    }
    return last;
  };
}

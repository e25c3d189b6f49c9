// Types that the web UI's modules share. The namespaces report, api, admin and lowlevel mirror the
// Go packages: `make lint` generates them into generated.d.ts.

type Status = report.LocalStatus;
type Volume = report.VolumeStatus;
type Disk = report.DiskStatus;
type ClusterNode = report.NodeStatus;

/** What an element can contain. null, undefined and false are left out. */
type Content = Node | string | number | false | null | undefined | Content[];

/** An error of a request. It has a status and a code only if the node answered. */
type RequestError = Error & { status?: number; code?: string; loss?: string };

/** An input of a dialog. */
interface Field {
  name: string;
  label: Content;
  type?: string;
  /** The present value. Submitting it must change nothing. */
  value?: string | number | boolean;
  options?: string[];
  /** Choices for a text that can also be typed. */
  suggestions?: string[];
  /** Turns what was typed into the value, for example by adding a time zone. */
  complete?(text: string): string;
  /** The flag of the command line that errors name, unless that is the field's name. */
  flag?: string;
  optional?: boolean;
  hint?: string;
  placeholder?: string;
  min?: number;
  max?: number;
  step?: string;
}

/** The input of a dialog by field name: a boolean for a checkbox, otherwise a string. */
type Values = Record<string, any>;

interface DialogSpec {
  title: string;
  /** A text that promises an effect must take it from the dry run, which is null until it is shown. */
  text?: Content | ((plan: api.Result) => Content);
  /** The label of the button that makes the change. */
  verb: string;
  fields?: Field[];
  /** Returns the equivalent command line. */
  cli?(values: Values): string;
  /** Sends the request. It may return a message to show afterwards. */
  run(values: Values, dry: boolean): Promise<any> | string;
  /** run(values, true) must succeed first. Its effects and warnings are shown. */
  dryRun?: boolean;
  /** Returns what the change would lose, if anything. That is shown, and needs a second click. */
  guard?(values: Values): Promise<string | undefined> | string;
  /** The name that has to be typed, because the change destroys data. */
  confirm?: string;
  /** The label of a checkbox (values.force) that appears after an error that it can override. */
  force?: string;
}

interface Column<Row> {
  title: string;
  cell(row: Row): Content;
  sort?(row: Row): string | number;
  /** CSS classes: "number" aligns right and sorts the largest first; "wide" hides on narrow screens. */
  look?: string;
  /** The overview page shows the column, too. */
  overview?: boolean;
}

interface TableOptions<Row> {
  key(row: Row): string | number;
  /** Lists what a search looks at. */
  text?(row: Row): (string | number | [key: string, value: string])[];
  /** Shown if there are no rows. */
  empty?: Content;
}

interface ChartSpec {
  id: string;
  title: string;
  /** Each is [label, key in the answer of /v1/load, color]. */
  series: string[][];
  format(value: number): string;
  /** The lowest top of the y axis. */
  least: number;
  /** The grid steps of the y axis. */
  steps?: number[];
  /** Zero means that there is no sample. */
  gaps?: boolean;
  bars?: boolean;
}

/** The charts of the cluster, or of one volume or disk, and their data. */
interface ChartSource {
  /** Identifies the page, its object and the period. */
  key: string;
  query: Record<string, number>;
  specs: ChartSpec[];
  history: Record<string, number[]>;
  fetchedMs: number;
  /** The last request for new samples failed. */
  failed?: boolean;
}

/** The parts of the chart library that charts.js uses. */
declare class uPlot {
  static paths: { bars(options: object): unknown };
  constructor(options: PlotOptions, data: number[][], target: HTMLElement);
  root: HTMLElement;
  data: number[][];
  width: number;
  cursor: { idx?: number };
  setData(data: number[][], resetScales: boolean): void;
  setLegend(at: { idx: number }, fireHook: boolean): void;
  setScale(axis: string, range: { min: number; max: number }): void;
  setSize(size: { width: number; height: number }): void;
  select: { left: number; width: number };
  posToVal(position: number, axis: string): number;
  destroy(): void;
}

interface PlotSeries {
  value?(plot: uPlot, value: number): string;
  points?: {
    size?: number;
    show: false | ((plot: uPlot, series: number, from: number, to: number) => boolean);
    filter?(plot: uPlot, series: number, shown: boolean): number[];
  };
  [option: string]: unknown;
}

interface PlotOptions {
  series: PlotSeries[];
  scales: Record<string, { range(plot: uPlot, lowest: number, highest: number): number[] }>;
  axes: { values(plot: uPlot, ticks: number[]): string[]; [option: string]: unknown }[];
  [option: string]: unknown;
}

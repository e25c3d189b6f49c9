#!/usr/bin/env python3
"""A model of long writes in store (disk format 4): rules S17 to S22 of store/doc.go, as long.go, move.go, ground.go and convert.go keep them.

Device is what outlasts a power cut. Disk is an open disk, as small as its rules allow. The checker knows no chunks: it takes the entries of the
journal in order, and asks the disk for every block. All versions of a block have the same checksum, so only the hash of a run tells them apart.

  long_writes.py [seconds] [first seed]       random runs with all rules
  long_writes.py mutations [runs] [rule ...]  each rule switched off in turn (named as in store/disktest): which run notices first
"""
import collections
import random
import sys
import time

REGIONS, BLOCKS = 2, 2  # of a volume, of a region
LOST = ('lost',)        # a block that does not fit its checksum. Others are (volume, region, block, version)
RULES = ['LONG_AGAIN', 'LONG_TWICE', 'LONG_TORN', 'LONG_UNPROVEN', 'LONG_VOUCHED', 'LONG_EARLY', 'LONG_DEAD', 'LONG_VOID', 'LONG_FILL',
         'LONG_UNNAMED', 'LONG_REUSED', 'LONG_RESTING', 'LONG_FORGOTTEN', 'CONVERT_ONCE']
PACE = dict(write=5, commit=1.5, undo=1, fill=0.7, refill=0.7, make=1, delete=0.1, group=16, job=10, checkpoint=4, convert=1, rot=0.7, cut=0.5)
MOODS = [{}, dict(write=1.5, commit=0, undo=0, fill=0, refill=3, cut=2), dict(group=6, undo=3, job=2, fill=0, refill=0, cut=0),
         dict(job=2, undo=0, fill=3, refill=0, cut=0)]  # a run has one of these: what it changes of the pace

# kind: record, commit, undo, fill, make, delete. blocks: (region, block) -> value. runs: (region, block) -> chunk beside the journal.
Entry = collections.namedtuple('Entry', 'kind vol seq blocks runs chunks', defaults=(0, {}, {}, ()))
Image = collections.namedtuple('Image', 'lsn long vols')
Job = collections.namedtuple('Job', 'v records puts moves')


class Found(Exception):
    pass


class PowerCut(Exception):
    pass


class Device:
    def __init__(self, rnd):
        self.rnd, self.chunks, self.risk = rnd, rnd.choice([6, 8, 12, 30]), rnd.choice([0, 0, 0.003, 0.03])
        self.durable, self.cache = {}, {}  # by (chunk, block): a value; the values written since the last sync
        self.journal = []                  # groups; the lsn of each is its index plus 1
        self.images, self.newest = [Image(0, False, {}), None], 0

    def power(self):
        if self.rnd.random() < self.risk:
            raise PowerCut

    def read(self, place):
        return self.cache[place][-1] if place in self.cache else self.durable.get(place, LOST)

    def write(self, place, value, through=False):
        self.power()
        self.cache.setdefault(place, []).append(value)
        if through:
            self.durable[place] = self.cache.pop(place)[-1]

    def empty(self, cut=False):
        """A sync makes the cache durable; a power cut any part of it."""
        self.durable.update({p: self.rnd.choice(x) if cut else x[-1] for p, x in self.cache.items() if not cut or self.rnd.random() < 0.5})
        self.cache = {}


class Record:
    def __init__(self, e, lsn=0, dead=()):
        self.seq, self.blocks, self.runs, self.lsn, self.dead = e.seq, e.blocks, dict(e.runs), lsn, set(dead)  # dead: a fill has replaced them


class Volume:
    def __init__(self, chunks, commit=0):
        self.chunks, self.log = list(chunks), []  # the chunk of each region; records that are not in place
        self.commit = self.durable = commit       # as logged, and as far as that is durable: so are the records up to there
        self.heirs, self.fills, self.long_at = {}, [], 0

    def versions(self, at, dead=False):
        return [r for r in self.log if at in r.blocks and (dead or at not in r.dead)]


class Disk:
    def __init__(self, dev, off, count):
        self.dev, self.off, self.count, self.vols, self.building = dev, off, count, {}, []
        self.group = self.job = self.checkpoint = None  # under way
        self.lsn = self.answered = self.covered = 0     # the last group that was formed, that is durable, that a checkpoint covers
        self.long, self.named = False, []               # by image: the chunks that it names, and those put to use since its cut
        self.cut_names, self.resting = set(), set()     # likewise for the checkpoint under way; chunks that no new shard gets

    def execute(self, e, lsn=0):
        v = self.vols.get(e.vol)
        if e.kind == 'make':
            self.vols[e.vol] = Volume(e.chunks)
        elif e.kind == 'delete':
            del self.vols[e.vol]
        elif e.kind == 'record':
            v.log.append(Record(e, lsn))
        elif e.kind == 'fill':
            for r in v.log:
                r.dead.update(e.blocks)
        else:
            v.commit = e.seq
        if e.kind == 'undo' and v.log and v.log[-1].seq > e.seq:
            v.log, v.heirs = [r for r in v.log if r.seq <= e.seq], v.heirs if 'LONG_VOID' in self.off else {}  # a run may be on its way

    def in_place(self, e):
        for (region, block), value in e.blocks.items():
            self.dev.write((self.vols[e.vol].chunks[region], block), value)

    def read(self, v, at, seq):
        found = [r for r in v.versions(at) if r.seq <= seq]
        return found[-1].blocks[at] if found else self.dev.read((v.chunks[at[0]], at[1]))

    def use(self, chunks):
        for names in self.named + [self.cut_names]:
            names.update(chunks)

    def in_runs(self):
        return {c for v in self.vols.values() for r in v.log for c in r.runs.values()}

    def in_shards(self):
        return {c for v in self.vols.values() for c in v.chunks}

    def heir(self, v, region, places):
        """The chunk for a run, or None. S18: no checkpoint names a new one. S19: each place is written once."""
        if region not in v.heirs or places & v.heirs[region][1] and 'LONG_AGAIN' not in self.off:
            named = self.named[0] & self.named[1] if 'LONG_REUSED' in self.off else self.named[0] | self.named[1]
            if not (free := [c for c in range(self.dev.chunks) if c not in named and c not in self.cut_names]):
                return None
            v.heirs[region] = (free[0], set())
            self.use(free[:1])
            self.resting.add(free[0])
        v.heirs[region][1].update(places)
        return v.heirs[region][0]

    def form(self):
        entries, self.building, self.lsn, writes = self.building, [], self.lsn + 1, [None]  # None: the group itself
        records = [(i, e, r) for i, e in enumerate(entries) if e.kind == 'record' and e.vol in self.vols
                   for r in self.vols[e.vol].log if r.seq == e.seq]
        seen = collections.Counter((e.vol, at) for _, e, _ in records for at in e.blocks)
        twice = {(vol, at[0]) for (vol, at), n in seen.items() if n > 1 and 'LONG_TWICE' not in self.off}
        for i, e, r in records:
            r.lsn, v, region = self.lsn, self.vols[e.vol], min(e.blocks)[0]
            long = self.named and (e.vol, region) not in twice and self.dev.rnd.random() < 0.7
            if long and (chunk := self.heir(v, region, set(e.blocks))) is not None:
                r.runs, v.long_at = dict.fromkeys(e.blocks, chunk), self.lsn
                writes += [((chunk, at[1]), value) for at, value in e.blocks.items()]
                entries[i] = e._replace(runs=r.runs)
        self.dev.rnd.shuffle(writes)
        self.group = (entries, writes)

    def group_step(self):
        if not self.group:
            return self.form()
        entries, writes = self.group
        if w := writes.pop():
            self.dev.write(*w, through=True)
        else:
            self.dev.journal.append(entries)
        if not writes:
            self.group, self.answered = None, self.lsn
            for e in (e for e in entries if e.vol in self.vols):
                if e.kind in ('commit', 'undo'):
                    self.vols[e.vol].durable = e.seq
                elif e.kind == 'fill':
                    self.in_place(self.vols[e.vol].fills.pop(0))

    def move(self, v, region):
        """S21: the writes that complete a region in its heir, or None."""
        chunk, puts = v.heirs[region][0], []
        for at in ((region, block) for block in range(BLOCKS)):
            found = v.versions(at, 'LONG_DEAD' in self.off)
            early = any(r.seq > v.durable for r in found) or any(at in fill.blocks for fill in v.fills)
            if not found or early and 'LONG_EARLY' not in self.off:
                return None
            if found[-1].runs.get(at) != chunk:
                puts.append(((chunk, at[1]), found[-1].blocks[at]))
        return puts if len(puts) < BLOCKS or 'LONG_UNNAMED' in self.off else None

    def begin_job(self, v, most):
        job = Job(v, [r for r in v.log[:most] if r.seq <= v.durable], [], {})
        for r, at in ((r, at) for r in job.records for at in r.blocks):
            region, place = at[0], (v.chunks[at[0]], at[1])
            if region in v.heirs and (puts := self.move(v, region)) is not None:
                job.moves[region] = v.heirs.pop(region)[0]
                job.puts.extend(puts)
            replaced = at in r.dead or any(r.seq < x.seq <= v.durable for x in v.versions(at))
            if region not in job.moves and not replaced and r.runs.get(at) != place[0]:
                job.puts.append((place, r.blocks[at]))
        if self.group and {w[0] for w in self.group[1] if w} & {place for place, _ in job.puts}:
            raise Found('a job and a group write to the same place at the same time')
        self.job = job if job.records else None

    def job_step(self):
        v, records, puts, moves = self.job
        if puts:
            return self.dev.write(*puts.pop(0))
        for region, chunk in moves.items():
            self.resting.add(v.chunks[region])
            v.chunks[region] = chunk
        self.count['moves'] += len(moves)
        v.log, self.job = v.log[len(records):], None

    def settle(self):
        while self.job:
            self.job_step()

    def cut(self):
        vols = {vol: (tuple(v.chunks), v.commit, [(r.lsn, r.seq, set(r.dead)) for r in v.log]) for vol, v in self.vols.items()}
        self.checkpoint, self.cut_names = Image(self.lsn, self.long, vols), self.in_shards() | self.in_runs()
        for v in self.vols.values():
            v.heirs = {region: h for region, h in v.heirs.items() if h[0] in self.in_runs()}

    def end_checkpoint(self):
        dev = self.dev
        dev.power()
        dev.empty()
        dev.newest ^= dev.images[dev.newest] is not None  # one that has rotted is replaced
        dev.images[dev.newest], self.covered, self.checkpoint = self.checkpoint, self.checkpoint.lsn, None
        if self.named:
            self.named[dev.newest] = self.cut_names
            self.resting &= self.named[0] | self.named[1]
        self.cut_names = set()

    def begin_long(self, once=False):
        """S17, S18: the two checkpoints on the device may be of the former format, and may name anything."""
        self.long, self.named = True, [self.in_shards() if once else set(range(self.dev.chunks)) for _ in range(2)]
        self.resting = set() if 'LONG_FORGOTTEN' in self.off else self.in_runs()
        for _ in range(1 if once else 2):
            self.cut()
            self.end_checkpoint()

    def beside(self, e):
        now = {at: self.dev.read((chunk, at[1])) for at, chunk in e.runs.items()}
        return e._replace(blocks={**e.blocks, **{at: x if x[:3] == (e.vol, *at) else LOST for at, x in now.items()}})

    def recover(self):
        """S22: nothing moves. What the journal names is written to the chunks that the checkpoint knows."""
        dev = self.dev
        dev.newest ^= dev.images[dev.newest] is None
        self.lsn, self.long, vols = dev.images[dev.newest]
        for vol, (chunks, commit, alive) in vols.items():
            self.vols[vol] = Volume(chunks, commit)
            self.vols[vol].log = [Record(self.beside(e), lsn, dead) for lsn, seq, dead in alive
                                  for e in dev.journal[lsn - 1] if e[:3] == ('record', vol, seq)]
        for group in dev.journal[self.lsn:]:
            read = [self.beside(e) for e in group]
            if read != group and self.lsn + 1 == len(dev.journal) and 'LONG_TORN' not in self.off:  # S20
                break
            self.lsn += 1
            for e in read:
                self.execute(e, self.lsn)
                if e.kind == 'fill':
                    self.in_place(e)
        for v in self.vols.values():
            v.durable = v.commit
            self.begin_job(v, None)
            self.settle()
        self.answered = self.lsn
        self.cut()
        self.end_checkpoint()
        if self.long:
            self.begin_long()
        del dev.journal[self.lsn:]  # a new life: what was cut never counts again


class Run:
    """The owners of the volumes, the faults, and the checker."""

    def __init__(self, seed, off):
        self.rnd, self.off, self.count, self.n, self.pace = random.Random(seed), off, collections.Counter(runs=1), 0, PACE | MOODS[seed % len(MOODS)]
        self.dev, self.regions = Device(self.rnd), self.rnd.randint(1, REGIONS)  # so many are written
        self.disk, self.eager = Disk(self.dev, off, self.count), self.rnd.choice([0, 0.5, 0.9])
        if self.rnd.random() < 0.8:
            self.dev.images[0], self.disk.long, self.disk.named = Image(0, True, {}), True, [set(), set()]
        self.told, self.refilled = {}, {}  # by volume: the (seq, blocks) that count, in order; when a block last came past the journal

    def note(self, e):
        told = self.told.get(e.vol, [])
        self.told[e.vol] = [x for x in told if x[0] <= e.seq] if e.kind == 'undo' else told + [(e.seq, e.blocks)] * bool(e.blocks)

    def log(self, e):
        self.note(e)
        self.disk.execute(e)
        self.disk.building.append(e)

    def check(self):
        d = self.disk
        if d.named and (d.in_shards() | set(d.job.moves.values() if d.job else ())) - d.named[0] - d.named[1] - d.cut_names:
            raise Found('the chunk of a region is free')
        for vol, v, seq in ((vol, v, seq) for vol, v in d.vols.items() for seq in (v.commit, self.n)):
            for at, x in {at: x for s, blocks in self.told[vol] if s <= seq for at, x in blocks.items()}.items():
                if d.read(v, at, seq) != x and x[3] > self.refilled.get((vol, at), 0) and not any(at in f.blocks for f in v.fills):
                    raise Found(f'as of {seq}, {x} reads as {d.read(v, at, seq)}')

    def reopen(self, answered):
        self.count['power cuts'] += 1
        self.dev.empty(cut=True)
        self.act('rot' if self.rnd.random() < 0.3 else None)
        if any(i and not i.long for i in self.dev.images) and any(e.runs for group in self.dev.journal for e in group):
            raise Found('a former release would open the disk, and not know its journal')
        self.disk, self.told = Disk(self.dev, self.off, self.count), {}
        try:
            self.disk.recover()
        except PowerCut:
            return self.reopen(answered)
        if self.disk.lsn < answered:
            raise Found(f'group {answered} was answered, and is cut')
        for e in (e for group in self.dev.journal for e in group):
            self.note(e)

    def ask(self, what, vol, v):
        """A request for one volume. Those that would disturb the job wait for it."""
        d, region = self.disk, self.rnd.randrange(self.regions)
        blocks = {(region, b): (vol, region, b, self.n) for b in self.rnd.sample(range(BLOCKS), self.rnd.choice([1, 1, BLOCKS]))}
        job, fill = d.job if d.job and d.job.v is v else None, Entry('fill', vol, v.durable, blocks)
        if what == 'write' and len(v.log) < 8:
            self.log(Entry('record', vol, self.n, blocks))
            if self.rnd.random() < self.eager:  # the other disks were quicker
                self.log(Entry('commit', vol, self.n))
        elif what in ('commit', 'undo'):
            seqs = [v.commit] + [r.seq for r in v.log if r.seq > v.commit]
            self.log(Entry(what, vol, seqs[-1] if what == 'commit' and self.rnd.random() < 0.7 else self.rnd.choice(seqs)))
        elif what == 'delete':
            d.settle()
            self.log(Entry('delete', vol))
        elif what != 'write' and v.durable and not any(r.seq > v.durable and at[0] == region for r in v.log for at in r.blocks):
            if job and (any(at in r.blocks for r in job.records for at in blocks) or region in job.moves and 'LONG_FILL' not in self.off):
                d.settle()
            if what == 'fill':
                v.fills.append(fill)
                return self.log(fill)
            # S19: a resync writes past the journal, once a later group shows that the runs were whole. After a power cut its blocks may be anything.
            while v.long_at >= d.answered > 0 and 'LONG_UNPROVEN' not in self.off and not ('LONG_VOUCHED' in self.off and v.long_at <= d.covered):
                d.group_step()
            self.refilled.update({(vol, at): self.n for at in blocks})
            d.in_place(fill)
            d.execute(fill)

    def phase(self):
        """Some kinds of steps pause for a while: most rules matter only if a group, a job or the owners are slow."""
        pace = [p * self.rnd.choice([0.001, 1, 2]) for p in self.pace.values()]
        for what in self.rnd.choices(list(PACE), pace, k=self.rnd.randint(3, 14)):
            try:
                self.act(what)
            except PowerCut:
                self.reopen(self.disk.answered)
        self.check()

    def act(self, what):
        d, self.n = self.disk, self.n + 1
        vol, v = self.rnd.choice(list(d.vols.items())) if d.vols else (0, None)
        if what == 'group' and (d.group or d.building):
            d.group_step()
        elif what == 'job' and v:
            d.job_step() if d.job else d.begin_job(v, self.rnd.choice([1, None]))
        elif what == 'checkpoint' and d.checkpoint and d.answered >= d.checkpoint.lsn:
            d.end_checkpoint()
        elif what == 'checkpoint' and not d.checkpoint and not d.group:
            if d.building:
                d.form()
            d.cut()
        elif what == 'make' and len(d.vols) < 2:
            taken = d.in_shards() | (set() if 'LONG_RESTING' in self.off else d.resting)
            if len(room := [c for c in range(self.dev.chunks) if c not in taken][:REGIONS]) == REGIONS:
                d.use(room)
                self.log(Entry('make', self.n, chunks=tuple(room)))
        elif what == 'convert' and not (d.long or d.group or d.building):
            d.begin_long(once='CONVERT_ONCE' in self.off)
        elif what == 'rot' and all(self.dev.images):
            self.dev.images[self.dev.newest] = None
        elif what == 'cut':
            raise PowerCut
        elif what in ('write', 'commit', 'undo', 'delete', 'fill', 'refill') and v:
            self.ask(what, vol, v)


def search(seeds, off=(), seconds=float('inf')):
    """Returns what was found, or None, and what has happened."""
    total, end = collections.Counter(), time.time() + seconds
    for seed in seeds:
        r = Run(seed, off)
        try:
            for _ in range(50):
                r.phase()
        except Found as e:
            return f'seed {seed}: {e}', total
        total += r.count
        if time.time() > end:
            break
    return None, total


def main(args):
    if args[:1] != ['mutations']:
        found, total = search(range(int(args[1]) if args[1:] else 0, 1 << 60), seconds=float(args[0] if args else 60))
        return found or print(f'nothing found: {dict(total)}')
    for rule in args[2:] or RULES:
        print(f'{rule:16}', search(range(int(args[1]) if args[1:] else 20000), [rule])[0] or 'not noticed', flush=True)


if __name__ == '__main__':
    sys.exit(main(sys.argv[1:]))

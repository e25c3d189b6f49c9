/* What a volume's disks know of who is in sync, and what a takeover may do when Raft has lost that.   See README.md.
 *
 * Three disks of which any K hold the data (K=1: a mirror, K=2: RS(2+1)).  Every batch changes all disks: a disk holds a batch or it does
 * not, and what the blocks say is clade.pml's business.  Batches are named (epoch, seq).  A disk that is down takes no step; so does an
 * owner, and a former one may still learn of acks that it was sent.  Raft's state is atomic until a LOSS takes it: the epochs' ends, who is in
 * sync.  Then the old
 * owners are off, any disks may be there or not, and only they know.
 */
#ifndef K
#define K 2
#endif
#ifndef NE
#define NE 3                 /* epochs */
#endif
#ifndef NS
#define NS 2                 /* batches */
#endif
#ifndef NCFG
#define NCFG 3               /* disks that leave, and that join */
#endif
#ifndef NLOSS
#define NLOSS 1              /* times that Raft's state is lost */
#endif
#ifndef NDAM
#define NDAM 0               /* disks that are found damaged */
#endif
#define OPEN 15
#define ALL 7
#define B(d) (1<<(d))
#define CNT(m) (((m)&1)+(((m)>>1)&1)+(((m)>>2)&1))
#define KEEPS(m) (CNT(m) >= K)
#define MAX(a,b) ((a) > (b) -> (a) : (b))

typedef Disk  { byte fence, start, commit, re, rg, rin; byte log[NS+1] }        /* re, rg, rin: its roster */
typedef Owner { byte st, W, J, N, next, commit, g, cut, sd; byte rn[3]; byte jn[3]; byte part[NS+1]; byte ack[NS+1]; byte at[NS+1] }
/* N: whom the newest roster names; g: its number; cut: of the last one that left somebody out; sd: who has started; rn: what each has of g
 * at: which roster was the newest when a batch was formed: on a disk's stream it goes before it
 * jn: 0, or 1 + the first batch that a joining disk takes part in; +8: filled */

Disk  dk[3];
Owner ow[NE+1];              /* st: 1 fencing, 2 active */
byte rE = 1, rIns = ALL, hist[NE+1], S[3], wipe;           /* Raft; wipe: stale as of 0 */
bit  unsure;
byte rep, dam, top, cfg, loss, ndam;                       /* reports; damaged disks; the highest fence before these reports */
byte line[NS+1];                                           /* the batches of the present history, by seq */
byte act = 1;                                              /* ghosts: the epoch that was activated last; */
byte acked[NS+1];                                          /* what an initiator was told; */
int  dead;                                                 /* what a reservation has shut out, by (epoch, seq) */
hidden byte n, x, F, In, C0, en, i, j, h;
#define BIT(e,n) (1<<((e)*NS+(n)-1))

#define EACHD(X) X(0) X(1) X(2)
#if NS==1
#define EACHN(X,d) X(d,1)
#else
#define EACHN(X,d) X(d,1) X(d,2)
#endif

#define ALLSTARTED ((ow[e].W & ~ow[e].sd) == 0)
#ifdef BUG_D1
#define D1 1
#else
#define D1 ALLSTARTED
#endif
#ifdef BUG_D2
#define D2(d) 1
#else
#define D2(d) HASALL(d)
#endif
#define HAS(d,n) (n > ow[e].commit || !(ow[e].part[n] & B(d)) || (ow[e].ack[n] & B(d)))
#if NS==1
#define HASALL(d) HAS(d,1)
#else
#define HASALL(d) (HAS(d,1) && HAS(d,2))
#endif
#define TOLD(d,c) (!(ow[e].W & B(d)) || ow[e].rn[d] >= (c))
#ifdef BUG_D3
#define D3 1
#else
#define D3 (TOLD(0,ow[e].cut) && TOLD(1,ow[e].cut) && TOLD(2,ow[e].cut))
#endif
#define ALLTOLD (TOLD(0,ow[e].g) && TOLD(1,ow[e].g) && TOLD(2,ow[e].g))

/* the first message of an epoch: history, and the roster of now */
#define START(d) \
  :: d_step { ow[e].st == 2 && dk[d].fence <= e && dk[d].start < e -> \
     n = 1; do :: n <= NS -> x = dk[d].log[n]; if :: x && x >= dk[d].start && n > hist[x] -> dk[d].log[n] = 0 :: else fi; n++ :: else -> break od; \
     dk[d].fence = e; dk[d].start = e; dk[d].commit = MAX(dk[d].commit, hist[e-1]); \
     dk[d].re = e; dk[d].rg = ow[e].g; dk[d].rin = ow[e].N; ow[e].rn[d] = ow[e].g; ow[e].sd = ow[e].sd | B(d); n = 0; x = 0 }
#define ROSTER(d) \
  :: d_step { dk[d].fence == e && dk[d].start == e && ow[e].rn[d] < ow[e].g -> \
     dk[d].re = e; dk[d].rg = ow[e].g; dk[d].rin = ow[e].N; ow[e].rn[d] = ow[e].g }
#ifdef BUG_UNORDERED
#define FIFO(d,n_) 1
#else
#define FIFO(d,n_) (ow[e].rn[d] >= ow[e].at[n_])
#endif
#define PREPARE(d,n_) \
  :: atomic { (ow[e].part[n_] & B(d)) && !(ow[e].ack[n_] & B(d)) && dk[d].fence == e && dk[d].start == e && FIFO(d,n_) && \
     (n_ == 1 || !(ow[e].part[n_-1] & B(d)) || (ow[e].ack[n_-1] & B(d))) -> dk[d].log[n_] = e; ow[e].ack[n_] = ow[e].ack[n_] | B(d) }
#define PREPARES(d) EACHN(PREPARE,d)
#define LEARN(d) \
  :: atomic { dk[d].fence == e && dk[d].start == e && dk[d].commit < ow[e].commit && ((ow[e].W|ow[e].J) & B(d)) && ow[e].jn[d] < 8 && \
     (!ow[e].jn[d] || (ow[e].W & B(d))) && HASALL(d) -> dk[d].commit = ow[e].commit }
/* a disk leaves W, because it is marked stale, or for any other reason if Raft has not heard of it */
#define LEAVE(d) \
  :: d_step { ow[e].st == 2 && rE == e && ((ow[e].W|ow[e].J) & B(d)) && cfg < NCFG && (!(rIns & B(d)) || KEEPS(rIns & ~B(d))) -> \
     cfg++; if :: rIns & B(d) -> S[d] = ow[e].commit; rIns = rIns & ~B(d) & ALL :: else fi; \
     ow[e].W = ow[e].W & ~B(d) & ALL; ow[e].J = ow[e].J & ~B(d) & ALL; ow[e].jn[d] = 0; \
     if :: ow[e].N & B(d) -> ow[e].N = ow[e].N & ~B(d) & ALL; ow[e].g++; ow[e].cut = ow[e].g :: else fi }
#ifdef BUG_WIPED_EARLY        /* it is emptied, and calls itself whole, while nobody that is left may know that it is out */
#define KNOWS(d) 1
#else
#define KNOWS(d) (ow[e].rn[d] >= ow[e].cut)
#endif
#define JOIN(d) \
  :: d_step { ow[e].st == 2 && rE == e && KNOWS(d) && !((ow[e].W|ow[e].J) & B(d)) && !(rIns & B(d)) && dk[d].start == e && dk[d].fence == e && cfg < NCFG -> \
     cfg++; if :: (wipe|dam) & B(d) -> wipe = wipe & ~B(d) & ALL; dam = dam & ~B(d) & ALL; S[d] = 0; dk[d].commit = 0; \
               n = 1; do :: n <= NS -> dk[d].log[n] = 0; n++ :: else -> break od; n = 0 :: else fi; \
     ow[e].J = ow[e].J | B(d); ow[e].jn[d] = ow[e].next }
/* the copy, as of the commit point; batches that come after it may be on their way, and commit without the disk until it is in W */
#define FILL(d) \
  :: d_step { ow[e].st == 2 && rE == e && (ow[e].J & B(d)) && ow[e].jn[d] && ow[e].jn[d] < 8 && ow[e].commit+1 >= ow[e].jn[d] && HASALL(d) && dk[d].fence == e -> \
     n = 1; do :: n <= ow[e].commit -> if :: n > S[d] -> dk[d].log[n] = line[n] :: else fi; n++ :: else -> break od; n = 0; \
     dk[d].commit = MAX(dk[d].commit, ow[e].commit); ow[e].jn[d] = 8 }
#define ENTER(d) :: atomic { ow[e].st == 2 && rE == e && ow[e].jn[d] == 8 && !(ow[e].W & B(d)) -> ow[e].W = ow[e].W | B(d) }
#ifdef BUG_NAMED_EARLY        /* one that has not started may have a batch that this epoch knows to be void, and that the disk is no part of */
#define KNOWN 1
#else
#define KNOWN ALLSTARTED
#endif
#define NAME(d)  :: d_step { ow[e].st == 2 && rE == e && KNOWN && ow[e].jn[d] == 8 && (ow[e].W & B(d)) && !(ow[e].N & B(d)) && D2(d) -> \
     ow[e].N = ow[e].N | B(d); ow[e].g++ }
#define INSYNC(d) :: d_step { ow[e].st == 2 && rE == e && ow[e].jn[d] == 8 && (ow[e].N & B(d)) && ALLTOLD && HASALL(d) -> \
     rIns = rIns | B(d); ow[e].J = ow[e].J & ~B(d) & ALL; ow[e].jn[d] = 0 }

proctype OwnerP(byte e) {
  do
  EACHD(START) EACHD(ROSTER) EACHD(PREPARES) EACHD(LEARN) EACHD(LEAVE) EACHD(JOIN) EACHD(FILL) EACHD(ENTER) EACHD(NAME) EACHD(INSYNC)
  :: atomic { ow[e].st == 2 && rE == e && ALLSTARTED && ow[e].next <= NS -> ow[e].part[ow[e].next] = ow[e].W | ow[e].J; ow[e].at[ow[e].next] = ow[e].g; ow[e].next++ }
  :: d_step { ow[e].st == 2 && ow[e].commit+1 < ow[e].next && (ow[e].part[ow[e].commit+1] & ow[e].W & ~ow[e].ack[ow[e].commit+1]) == 0 && D3 ->
     ow[e].commit++; n = ow[e].commit;
     if :: act == e -> line[n] = e :: else -> assert(line[n] == e) fi;                   /* SINGLE COMMITTER */
     acked[n] = e; n = 0 }
  /* a read, or the answer to a write that was rolled forward: what it shows must stay */
  :: d_step { ow[e].st == 2 && rE == e && D1 ->
     n = 1; do :: n <= ow[e].commit -> acked[n] = line[n]; n++ :: else -> break od; n = 0 }
#ifdef RESERVE               /* a reservation is answered: what this epoch has dropped must never come back */
  :: d_step { ow[e].st == 2 && rE == e && e > 1 && ALLSTARTED ->
     n = 1; do :: n <= NS -> x = 1; do :: x < e -> if :: ow[x].part[n] && line[n] != x -> dead = dead | BIT(x,n) :: else fi; x++ :: else -> break od; n++
            :: else -> break od; n = 0; x = 0 }
#endif
  od
}

#define FENCE(d) \
  :: d_step { ow[rE].st == 1 && dk[d].fence < rE -> top = MAX(top, dk[d].fence); dk[d].fence = rE; rep = rep | B(d) }
#define NEWER(d) if :: (rep & B(d)) && (dk[d].re > x || (dk[d].re == x && dk[d].rg >= n)) -> x = dk[d].re; n = dk[d].rg; In = dk[d].rin :: else fi;
#ifdef BUG_UNSURE
#define WAITS 0
#else
#define WAITS KEEPS(In & ~(rep & ~dam))
#endif
#ifdef BUG_DAMAGED           /* a damaged disk counts as there */
#undef WAITS
#define WAITS KEEPS(In & ~rep)
#endif
#define REPORT(d) ((F & B(d)) && dk[d].log[n] && !(dk[d].log[n] >= dk[d].start && n > hist[dk[d].log[n]]) -> dk[d].log[n] : 0)
#define STALE(d) \
  if :: F & B(d) -> wipe = wipe & ~B(d) & ALL \
     :: !(F & B(d)) && was && !(In & B(d)) -> S[d] = 0; wipe = wipe | B(d) \
     :: !(F & B(d)) && ((was && (In & B(d))) || (!was && (rIns & B(d)))) -> S[d] = C0; if :: dam & B(d) -> wipe = wipe | B(d) :: else fi \
     :: else fi;
#define SAME(d) if :: F & B(d) -> assert(dk[d].log[n] == line[n]) :: else fi;   /* NOTHING LOST, NO MIX: each disk of F has each batch */

proctype RaftP() {
  bit was;
  do
  EACHD(FENCE)
  :: d_step { rE < NE && ow[rE].st -> rE++; ow[rE].st = 1; rep = 0; top = 0 }
  :: d_step { loss < NLOSS && rE < NE && ow[rE].st -> loss++; unsure = 1; rE++; ow[rE].st = 1; rep = 0; top = 0; wipe = 0;
     n = 1; do :: n < rE -> ow[n].st = 0; hist[n] = OPEN; n++ :: else -> break od; n = 0 }
#if NDAM>0
  :: d_step { ndam < NDAM -> ndam++; dam = dam | 1; dk[0].log[1] = 0; dk[0].log[NS] = 0; dk[0].commit = 0 }
  :: d_step { ndam < NDAM -> ndam++; dam = dam | 1; dk[0].log[1] = 0; dk[0].log[NS] = 0; dk[0].commit = 0; dk[0].re = 0; dk[0].rg = 0; dk[0].rin = 0;
     n = 1; do :: n <= NE -> ow[n].rn[0] = 0; n++ :: else -> break od; n = 0 }           /* its stream ends with it: it is told again */
#endif
  :: atomic { ow[rE].st == 1 && KEEPS(rep & ~dam) -> d_step {
     was = unsure; x = 0; n = 0; In = rIns;
     if :: unsure -> NEWER(0) NEWER(1) NEWER(2) if :: x == 0 -> In = ALL :: else fi :: else fi;
     F = rep & ~dam & In; n = 0; x = 0;
     if
     :: !KEEPS(F) || (unsure && WAITS) -> skip
     :: else ->
        C0 = 0;
        if :: F & 1 -> C0 = MAX(C0, dk[0].commit) :: else fi;
        if :: F & 2 -> C0 = MAX(C0, dk[1].commit) :: else fi;
        if :: F & 4 -> C0 = MAX(C0, dk[2].commit) :: else fi;
        en = C0; n = C0+1;
        do
        :: n <= NS ->
           x = MAX(REPORT(0), MAX(REPORT(1), REPORT(2)));
           if :: x == 0 -> break :: else fi;
           h = (REPORT(0) == x -> 1 : 0) | (REPORT(1) == x -> 2 : 0) | (REPORT(2) == x -> 4 : 0);
           if :: (ow[x].part[n] & F & ~h) -> break :: else fi;
           en = n; line[n] = x; n++
        :: else -> break
        od;
        n = 1;
        do
        :: n <= NS ->
           if :: n <= en -> SAME(0) SAME(1) SAME(2) assert(!(dead & BIT(line[n],n)))                /* NO RESURRECTION */
              :: else -> line[n] = 0 fi;
           assert(!acked[n] || acked[n] == line[n]);                                                 /* NOTHING LOST */
           n++
        :: else -> break
        od;
        if :: was -> assert(dk[0].start <= top && dk[1].start <= top && dk[2].start <= top) :: else fi;  /* NO EPOCH TWICE */
        n = 1; do :: n < rE -> if :: hist[n] == OPEN -> hist[n] = en :: else fi; n++ :: else -> break od;
        STALE(0) STALE(1) STALE(2)
        n = 1; do :: n < rE -> ow[n].J = 0; ow[n].sd = 0; ow[n].jn[0] = 0; ow[n].jn[1] = 0; ow[n].jn[2] = 0; n++ :: else -> break od;
        rIns = F; unsure = 0; act = rE;
        ow[rE].st = 2; ow[rE].W = F; ow[rE].N = F; ow[rE].next = en+1; ow[rE].commit = en; ow[rE].g = 1; ow[rE].cut = 1; rep = 0; top = 0
     fi;
     n = 0; x = 0; F = 0; In = 0; C0 = 0; en = 0; h = 0; was = 0 } }
  od
}

init {
  d_step {
    hist[0] = 0; n = 1; do :: n <= NE -> hist[n] = OPEN; n++ :: else -> break od; n = 0;
    ow[1].st = 2; ow[1].W = ALL; ow[1].N = ALL; ow[1].next = 1; ow[1].g = 1; ow[1].cut = 1; ow[1].sd = ALL; ow[1].rn[0] = 1; ow[1].rn[1] = 1; ow[1].rn[2] = 1;
    do :: n < 3 -> dk[n].fence = 1; dk[n].start = 1; dk[n].re = 1; dk[n].rg = 1; dk[n].rin = ALL; n++ :: else -> break od; n = 0
  }
  atomic { run OwnerP(1); run OwnerP(2);
#if NE>=3
    run OwnerP(3);
#endif
#if NE>=4
    run OwnerP(4);
#endif
    run RaftP() }
}

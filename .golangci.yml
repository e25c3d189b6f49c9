version: "2"
linters:
  default: none
  enable:
    - depguard
    - errcheck
    - errorlint
    - forbidigo
    - govet
    - ineffassign
    - misspell
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
    - usetesting
  settings:
    depguard:
      rules:
        leaves:
          list-mode: lax
          files: ["**/aoe/*.go", "**/raid/*.go", "!$test"]
          allow: [clade/raid/rule]
          deny:
            - {pkg: clade, desc: "aoe and raid are leaves"}
        pure:
          list-mode: lax
          files: ["**/aoe/*.go", "**/raid/*.go", "**/raid/owner/*.go", "**/raid/backoff/*.go", "**/raid/health/*.go",
            "**/membership/*.go",
            "**/membership/placement/*.go", "**/membership/consensus/*.go", "**/membership/plan/*.go", "**/cluster/core/**", "!$test"]
          deny:
            - {pkg: os, desc: "pure package: effects leave as values"}
            - {pkg: net$, desc: "pure package: use aoe.MAC"}
            - {pkg: syscall, desc: "pure package"}
            - {pkg: time, desc: "pure package: time enters as nowNs"}
            - {pkg: log, desc: "pure package: emit an event"}
            - {pkg: math/rand, desc: "pure package: randomness enters as an input"}
    misspell:
      ignore-rules: [exportfs] # a program of NFS
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    staticcheck:
      checks: [all, -QF*, -ST1000, -ST1003, -ST1020, -ST1021, -ST1022]
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: '^time\.(Now|Since|Sleep|After)$', msg: "time enters as nowNs"}
        - {pattern: '^fmt\.Print.*$', msg: "emit an event"}
    revive:
      rules:
        - {name: exported}
        - {name: package-comments}
  exclusions:
    rules:
      - {path: '(cluster/(admin|backup|client|csi|daemon|host|local|mesh|poll|remote|resolve|setup|snapcopy|vm)|cmd|integration|aoe/link|aoe/initiator)/', linters: [forbidigo]}
      - {path: 'store/device/timed\.go', linters: [forbidigo]} # it delays a lab's I/O in real time
      - {path: '_test\.go', linters: [forbidigo, errcheck]}
      - {path: 'aoe/link/raw', text: 'SA1019', linters: [staticcheck]} # the portable port is built on it on purpose
formatters:
  enable: [gofmt, goimports]

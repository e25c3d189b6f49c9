{{- /* This file renders nothing. It rejects the values that the schema cannot judge or explain. */}}
{{- $machines := .Values.machines | default dict }}
{{- if and $machines (or .Values.api .Values.interface (not (has (lower .Values.transport) (list "auto" "nvme")))) }}
  {{- fail "with machines, the chart runs its own nodes over NVMe/TCP: remove api, interface and transport" }}
{{- end }}
{{- if and $machines (not (include "clade.nvmeNodes" .)) }}
  {{- fail "machines: all are witnesses; at least one needs disks" }}
{{- end }}

{{- $byte := "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])" }}
{{- $groups := "([0-9a-f]{1,4}(:[0-9a-f]{1,4}){0,6})?" }}
{{- $ip := printf "^(%s(\\.%[1]s){3}|%s::%[2]s|[0-9a-f]{1,4}(:[0-9a-f]{1,4}){7})$" $byte $groups }}
{{- $owners := dict }}
{{- range $name, $machine := $machines }}
  {{- $at := print "machines." $name ": " }}
  {{- $address := lower .address }}
  {{- if not (regexMatch "^[a-z0-9][a-z0-9.-]{0,63}$" $name) }}
    {{- fail (print $at "use a name from 'kubectl get nodes', of at most 64 characters") }}
  {{- else if or (not (regexMatch $ip $address)) (has $address (list "0.0.0.0" "::")) }}
    {{- fail (printf "%saddress %q must be the machine's IP address, without a port or prefix length" $at .address) }}
  {{- else if hasKey $owners $address }}
    {{- fail (print $at (get $owners $address) " has the same address, " .address) }}
  {{- else if eq (empty .witness) (empty .disks) }}
    {{- fail (print $at "give either disks, as in [/dev/disk/by-id/nvme-A], or witness: true") }}
  {{- end }}
  {{- $_ := set $owners $address $name }}
  {{- range .disks }}
    {{- if or (not (regexMatch "^/[^/]+/." .)) (regexMatch "['\",$[:cntrl:]]" .) (ne . (clean .)) }}
      {{- fail (printf "%sdisk %q must be an absolute path such as /dev/disk/by-id/nvme-A, without quotes, commas or $"
        $at .) }}
    {{- else if regexMatch "^/(bin|etc|lib|proc|sbin|sys|usr)$" (dir .) }}
      {{- fail (print $at "put the disk file " . " into a directory of its own, such as /srv/clade") }}
    {{- else if and $machine.diskSize (hasPrefix "/dev/" .) }}
      {{- fail (print $at "diskSize creates disk files, but " . " is a device") }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $class := .Values.storageClasses }}
  {{- if eq (lower (toString (.parameters).encrypted)) "true" }}
    {{- range list "stage-secret-name" "stage-secret-namespace" "publish-secret-name" "publish-secret-namespace" }}
      {{- $key := print "csi.storage.k8s.io/node-" . }}
      {{- if not (get $class.parameters $key) }}
        {{- fail (print "storageClasses: " $class.name " is encrypted, so it needs the parameter " $key) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* The remaining checks need a cluster. Without one, the Job of preflight.yaml makes them. */}}
{{- $plugin := lookup "apps/v1" "DaemonSet" .Release.Namespace "node" }}
{{- if eq (dig "spec" "selector" "matchLabels" "app" "" $plugin) "clade-csi-node" }}
  {{- $args := join " " (first $plugin.spec.template.spec.containers).args }}
  {{- $driver := regexFind "--driver-name=\\S+" $args | trimPrefix "--driver-name=" }}
  {{- if and $driver (ne $driver .Values.driverName) }}
    {{- range (lookup "v1" "PersistentVolume" "" "").items }}
      {{- if eq (dig "spec" "csi" "driver" "" .) $driver }}
        {{- fail (print "driverName must remain " $driver ", because PersistentVolumes name it") }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $running := lookup "apps/v1" "Deployment" .Release.Namespace "nodes" }}
{{- $script := "" }}
{{- if eq (dig "spec" "selector" "matchLabels" "app" "" $running) "clade-node" }}
  {{- $container := first $running.spec.template.spec.containers }}
  {{- $script = trim (last $container.command) }}
  {{- if not $machines }}
    {{- fail "without machines, this upgrade would stop all storage nodes: give your values file with -f" }}
  {{- end }}
  {{- range $pod := (lookup "v1" "Pod" .Release.Namespace "").items }}
    {{- $name := dig "spec" "nodeName" "" $pod }}
    {{- $dropped := and (eq (dig "metadata" "labels" "app" "" $pod) "clade-node") (not (hasKey $machines $name)) }}
    {{- range $pod.status.conditions }}
      {{- if and $dropped (eq .type "Ready") (eq .status "True") }}
        {{- fail (print "machines: this upgrade drops a working node. Run 'clade node retire " $name
          "', and wait until it has left") }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- range $container.env }}
    {{- if and (eq .name "CLADE_DIR") (ne (toString .value) (clean $.Values.storage.dataDir)) }}
      {{- fail (print "storage.dataDir must remain " .value ", or the nodes would lose their identities") }}
    {{- end }}
  {{- end }}
  {{- $changed := or (ne $script (include "clade.nodeScript" .)) (ne $container.image (include "clade.image" .)) }}
  {{- $stopAll := print "Run 'kubectl -n " .Release.Namespace
    " delete deployment nodes', which stops all nodes but keeps their data, and repeat this command" }}
  {{- if and $changed (not $running.status.readyReplicas) }}
    {{- fail (print "no storage node is ready, so a rolling update cannot finish. " $stopAll) }}
  {{- else if and $changed .Values.storage.maintenance }}
    {{- fail (print "storage.maintenance is for a stopped cluster, but storage nodes are working. " $stopAll) }}
  {{- end }}
{{- end }}
{{- if and $machines (include "clade.online" .) }}
  {{- range $name, $_ := $machines }}
    {{- /* A machine that is being reinstalled has no Node, and must not prevent an upgrade. */}}
    {{- if not (or (contains (printf "'%s')" $name) $script) (lookup "v1" "Node" "" $name)) }}
      {{- fail (print "machines." $name ": Kubernetes has no node with this name; see 'kubectl get nodes'") }}
    {{- end }}
  {{- end }}
  {{- $label := "pod-security.kubernetes.io/enforce" }}
  {{- if ne (dig "metadata" "labels" $label "privileged" (lookup "v1" "Namespace" "" .Release.Namespace)) "privileged" }}
    {{- fail (print "the nodes need privileges: kubectl label --overwrite namespace " .Release.Namespace " " $label
      "=privileged") }}
  {{- end }}
{{- end }}

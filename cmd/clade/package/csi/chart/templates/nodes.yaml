{{- if .Values.machines }}
{{- $storage := .Values.storage }}
{{- $dataDir := clean $storage.dataDir }}
{{- $count := len .Values.machines }}
{{- $diskDirs := list }}
{{- range .Values.machines }}
{{- range .disks }}{{ $diskDirs = append $diskDirs (ternary "/dev" (dir .) (hasPrefix "/dev/" .)) }}{{ end }}
{{- end }}
{{- $diskDirs = without (uniq $diskDirs) $dataDir }}
{{- $ownTmp := not (has "/var/tmp" (concat $diskDirs (list $dataDir (clean (toString $storage.backupDir))))) }}
# Each pod is the storage node of the machine that it runs on; the host ports keep them apart.
# Drains would skip a DaemonSet, and a StatefulSet's update would stop a second node during a drain.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: nodes
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ $count }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  minReadySeconds: 5 # for the hosts to reconnect
  progressDeadlineSeconds: 86400 # a resync can take hours
  selector:
    matchLabels: {app: clade-node}
  template:
    metadata:
      labels: {app: clade-node}
      annotations:
        kubectl.kubernetes.io/default-container: clade
        prometheus.io/scrape: "true"
        prometheus.io/port: "7773"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # a Service named clade would set CLADE_ variables
      priorityClassName: system-node-critical
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet # only backups and alerts use names
      terminationGracePeriodSeconds: 3630 # --stop-wait, and the handoffs
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      securityContext:
        seLinuxOptions: {type: spc_t} # for the host's directories
      {{- include "clade.onMachines" . | nindent 6 }}
      containers:
        # It has no liveness probe, because a restart never restores a quorum.
        - name: clade
          image: {{ include "clade.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - |
              {{- include "clade.nodeScript" . | nindent 14 }}
          env:
            - {name: CLADE_DIR, value: {{ quote $dataDir }} }
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - {name: CLADE_MACHINE, value: $(NODE_NAME)} # a recovered data directory lacks --machine
            - {name: CLADE_POD_NAMESPACE, value: {{ quote .Release.Namespace }} }
            - {name: CLADE_ALERTS_DIR, value: /etc/clade-alerts}
            - {name: CLADE_HOST_BUS, value: /host/dbus/system_bus_socket}
          ports:
            - {name: cluster, containerPort: 7770, hostPort: 7770}
            - {name: api, containerPort: 7772, hostPort: 7772}
            - {name: metrics, containerPort: 7773, hostPort: 7773}
          readinessProbe:
            httpGet: {path: "/readyz?rebuilt", port: 7773}
            periodSeconds: 3
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $storage.resources }}
          securityContext:
            readOnlyRootFilesystem: true
            privileged: true # for devices, the system bus, and the safeguards against low memory
          volumeMounts:
            - {name: data, mountPath: {{ quote $dataDir }} }
            - {name: join, mountPath: /etc/clade-join, readOnly: true}
            - {name: token, mountPath: /etc/clade, readOnly: true}
            - {name: alerts, mountPath: /etc/clade-alerts, readOnly: true}
            - {name: created, mountPath: /etc/clade-created, readOnly: true}
            - {name: bus, mountPath: /host/dbus, readOnly: true}
            {{- if $ownTmp }}
            - {name: tmp, mountPath: /var/tmp}
            {{- end }}
            {{- range $i, $dir := $diskDirs }}
            - {name: disks-{{ $i }}, mountPath: {{ quote $dir }} }
            {{- end }}
        - name: backup
          image: {{ include "clade.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [choom, -n, "500", --, clade] # the pod's priority would give it the node's OOM score
          args: [backup, agent]
          workingDir: /dev/shm # key files that commands create stay in memory
          env:
            - {name: CLADE_DIR, value: {{ quote $dataDir }} }
            - {name: GOMEMLIMIT, value: 768MiB}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: {{ $storage.backupMemory | default "1Gi" }} }
          securityContext:
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [DAC_OVERRIDE]}
          volumeMounts:
            - {name: data, mountPath: {{ quote $dataDir }}, readOnly: true}
            {{- if $ownTmp }}
            - {name: tmp, mountPath: /var/tmp}
            {{- end }}
            {{- with $storage.backupDir }}
            - {name: backups, mountPath: {{ quote . }}, mountPropagation: HostToContainer}
            {{- end }}
      volumes:
        - name: data
          hostPath: {path: {{ quote $dataDir }}, type: DirectoryOrCreate}
        - name: bus
          hostPath: {path: /run/dbus, type: DirectoryOrCreate}
        - name: tmp # for piped imports; a plain 'kubectl drain' refuses pods with temporary volumes
          hostPath: {path: {{ print (clean .Values.stateDir) "-tmp" | quote }}, type: DirectoryOrCreate}
        - name: join
          secret: {secretName: {{ quote $storage.joinSecret }}, defaultMode: 256} # 0400
        - name: alerts
          secret:
            secretName: {{ (.Values.alerts | default dict).secret | default "clade-alerts" | quote }}
            defaultMode: 256
            optional: true
        - name: created # see controller.yaml
          configMap: {name: clade-created, optional: true}
        - name: token
          secret: {secretName: {{ quote .Values.tokenSecret }}, defaultMode: 256}
        {{- range $i, $dir := $diskDirs }}
        - name: disks-{{ $i }}
          hostPath: {path: {{ quote $dir }}, type: DirectoryOrCreate}
        {{- end }}
        {{- with $storage.backupDir }}
        - name: backups # without a type, whose check would keep the node down while the NAS is
          hostPath: {path: {{ quote . }} }
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nodes
  namespace: {{ .Release.Namespace }}
spec:
  minAvailable: {{ ternary $count (sub $count 1) (lt $count 3) }} # fewer than three can spare none
  selector:
    matchLabels: {app: clade-node}
{{- end }}

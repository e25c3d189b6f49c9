{{- /*
The container runtime would create a mistyped backupDir, and backups would fill the system disks.
This hook looks for a new directory on one of the machines. A NAS that is down does not fail it.
*/}}
{{- if and .Values.machines .Values.storage.backupDir (not .Values.disablePreflight) }}
{{- $dir := clean .Values.storage.backupDir }}
{{- $known := false }}
{{- range dig "spec" "template" "spec" "volumes" list (lookup "apps/v1" "Deployment" .Release.Namespace "nodes") }}
{{- if eq .name "backups" }}{{ $known = eq (clean .hostPath.path) $dir }}{{ end }}
{{- end }}
{{- if not $known }}
{{ include "clade.checkJob" (list . "backup-dir-exists") }}
      automountServiceAccountToken: false
      hostNetwork: true
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      securityContext:
        seLinuxOptions: {type: spc_t} # for the host's directories
      {{- include "clade.onMachines" . | nindent 6 }}
      containers:
        - name: check
          image: {{ include "clade.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - |
              timeout -s KILL 20 stat "/parent/${0##*/}" 2>&1 | grep -q 'No such file' || exit 0
              echo "storage.backupDir: $0 does not exist. Correct it, or mount the NAS there on every machine."
              exit 1
            - {{ quote $dir }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: parent, mountPath: /parent, readOnly: true}
      volumes:
        - name: parent
          hostPath: {path: {{ dir $dir | quote }} }
{{- end }}
{{- end }}

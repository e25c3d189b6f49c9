{{- /*
Without a cluster, checks.yaml and secrets.yaml can look nothing up, so this Job does their work.
Argo CD runs these hooks before each sync, and stops if one fails.
*/}}
{{- if not (or (include "clade.online" .) .Values.disablePreflight) }}
{{- $secrets := include "clade.generatedSecrets" . | fromJson }}
{{- $release := dict "namespace" .Release.Namespace "driverName" .Values.driverName "secrets" $secrets }}
{{- if .Values.machines }}
{{- $release = merge $release (dict "machines" (keys .Values.machines | sortAlpha) "image" (include "clade.image" .)
  "dataDir" (clean .Values.storage.dataDir) "maintenance" .Values.storage.maintenance
  "scriptSHA256" (include "clade.nodeScript" . | sha256sum)) }}
{{- end }}
{{- $name := print .Release.Name "-preflight" }}
{{- $early := toJson (dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-1") }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $name }}, namespace: {{ .Release.Namespace }}, annotations: {{ $early }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $name }}, annotations: {{ $early }} }
rules:
  - {apiGroups: [""], resources: [nodes, namespaces], verbs: [get]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ $name }}, annotations: {{ $early }} }
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }} }
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ $name }}, namespace: {{ .Release.Namespace }}, annotations: {{ $early }} }
rules:
  - {apiGroups: [apps], resources: [deployments, daemonsets], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  {{- if $secrets }}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: {{ $name }}, namespace: {{ .Release.Namespace }}, annotations: {{ $early }} }
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }} }
---
{{ include "clade.checkJob" (list . "preflight") }}
      serviceAccountName: {{ $name }}
      {{- include "clade.scheduling" (list .Values .Values.controller) | nindent 6 }}
      containers:
        - name: preflight
          image: {{ include "clade.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: # after a revert of image.tag alone, the program may be older than this check
            - sh
            - -c
            - |
              clade csi preflight --help 2>&1 | grep -q 'csi preflight RELEASE' && exec clade "$@"
              clade version && echo "This release has no preflight, so nothing was checked, and no Secret was created."
            - preflight
          args: [csi, preflight, {{ toJson $release | quote }}]
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: # it must also start in a restricted namespace, to report that
            runAsNonRoot: true
            runAsUser: 65534
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
{{- end }}

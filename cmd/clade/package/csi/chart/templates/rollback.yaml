{{- /*
A rollback renders nothing, so checks.yaml cannot stop one that drops a machine. Kubernetes would
then stop two nodes together, and might never restart a needed one. 'helm template' has no
rollbacks, and omits this hook.
*/}}
{{- if and .Values.machines (include "clade.online" .) }}
apiVersion: v1
kind: Pod
metadata:
  name: rollback-keeps-all-machines
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  hostNetwork: true
  {{- include "clade.scheduling" (list .Values .Values.controller) | nindent 2 }}
  containers:
    - name: clade
      image: {{ include "clade.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - sh
        - -c
        - |
          for api in {{ include "clade.addresses" (list .Values.machines "'https://%s:7772'") | replace "," " " }}; do
            nodes=`timeout 20 clade node list --json --api "$api"` && break
            nodes=
          done
          if [ -z "$nodes" ]; then
            echo "No node answers, so nothing was changed. If this revision lists all of the cluster's" \
              "machines, roll back to it by its number, with --no-hooks."
            exit 1
          fi
          for name in `echo "$nodes" | grep -oP '^    "name": "\K[^"]+'`; do
            case ' {{ keys .Values.machines | sortAlpha | join " " }} ' in *" $name "*) continue ;; esac
            echo "This revision lacks the machine $name, so no node was changed. To unlock the release, roll" \
              "back to the newest revision that has all machines. Then upgrade with the old settings."
            exit 1
          done
      env:
        - {name: CLADE_TOKEN_FILE, value: /etc/clade/token}
      volumeMounts:
        - {name: token, mountPath: /etc/clade, readOnly: true}
  volumes:
    - name: token
      secret: {secretName: {{ quote .Values.tokenSecret }}, defaultMode: 256, optional: true} # 0400
{{- end }}

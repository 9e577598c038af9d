# kubectl create -f deploy/kubernetes/load/job.yaml: 10 callers, 60 s, 1,000,000 keys, values of 1 KiB.
# kubectl logs job/NAME shows the report. Its machine is no replica's, where there is another one.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: chorus-load-
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chorus
        app.kubernetes.io/component: load
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654
        runAsGroup: 1654
        fsGroup: 1654
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: chorus
                    app.kubernetes.io/component: replica
      containers:
        - name: load
          image: chorus:0.13.0
          # With the CURVE key of the client, if the cluster has keys.
          command: [sh, -c, '[ ! -e /keys/server.key ] || export CHORUS_KEYRING=/keys; exec Client load "$@"', load]
          args: [-clients, "10", -time, "60", -key, "1000000", -size, "1024", -out, /tmp/run]
          env:
            - name: CHORUS_SERVERS
              value: chorus-0.chorus:11000,chorus-1.chorus:11000,chorus-2.chorus:11000
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: keys
          secret:
            secretName: chorus-keys
            optional: true
            defaultMode: 288 # 0440
            items:
              - {key: server.key, path: server.key}
              - {key: client.key_secret, path: client.key_secret}
        - name: tmp
          emptyDir: {}

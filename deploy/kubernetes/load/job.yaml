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
          image: chorus:0.3.0
          command: [Client, load]
          args: [-clients, "10", -time, "60", -key, "1000000", -size, "1024", -out, /tmp/run]
          env:
            - name: CHORUS_SERVERS
              value: chorus-0.chorus:11000,chorus-1.chorus:11000,chorus-2.chorus:11000
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}

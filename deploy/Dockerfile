# All programs of Chorus in one image: docker build -f deploy/Dockerfile -t chorus .
FROM mcr.microsoft.com/dotnet/sdk:11.0 AS build
ENV DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev libsodium-dev
WORKDIR /source
COPY . .
RUN scripts/build --native

# The system of the first image, with OpenSSL and without .NET.
FROM mcr.microsoft.com/dotnet/runtime-deps:11.0
# Timers need tzdata for their time zones.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends curl tzdata \
 && rm -rf /var/lib/apt/lists/* && install -d -o 1654 -g 1654 /data
COPY --from=build /source/bin /source/LICENSE /source/NOTICE.md /chorus/
# Without diagnostics, the programs write nothing outside /data: the root file system may be read-only.
ENV PATH=/chorus:$PATH DOTNET_EnableDiagnostics=0
# No container starts without its volumes, and its home directory does not outlast it.
ENV CHORUS_FOUNDED=none
USER 1654
WORKDIR /data
VOLUME /data
EXPOSE 9092 11000 12000 13000 14000 16000 18000
# /livez does not depend on other nodes: it fails only when the process hangs.
# TLS is tried first, because a TLS port logs plain text as a warning. The certificate need not name 127.0.0.1.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["sh", "-c", \
  "ask() { curl -fsk --noproxy '*' -o /dev/null $1://127.0.0.1:18000/livez; }; ask https || ask http || exit 1"]
# A program and its flags: docker run chorus Kvstore -id node0. The program is process 1 and gets SIGTERM itself.
CMD ["Kvstore", "-help"]

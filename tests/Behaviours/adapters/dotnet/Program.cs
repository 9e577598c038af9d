using Chorus.Behaviours;

if (args is ["kafka"])
    AdapterServer.Run(access => new KafkaAdapter(access), KafkaAdapter.RefusalOf);
else
    AdapterServer.Run(access => new DotnetAdapter(access), DotnetAdapter.RefusalOf);

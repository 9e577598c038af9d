using Chorus.Common.Client;

string servers = args.FirstOrDefault() ?? "127.0.0.1:11000";

await using var store = new KeyValueStore(servers);
await store.SetAsync("greeting", "hello");
Console.WriteLine(await store.GetAsync<string>("greeting") ?? "no greeting");

await foreach (KeyValueChange<string> change in new KeyValueWatcher(servers).WatchAsync<string>("greet"))
    Console.WriteLine(change.IsDelete ? $"{change.Key} was removed" : $"{change.Key} = {change.Value}");
